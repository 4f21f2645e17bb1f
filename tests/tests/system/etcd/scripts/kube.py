"""Checks a Kubernetes control plane on the store. Each check names the calls that it needs."""

import argparse
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kube_api import Api, Object, Watch, name_of, version_of
from kube_programs import EVENT_TTL_S, ControlPlane
from store import kill_leader, parse_arguments, start_nodes, wait_for

# The API server has a cache of the first kind, and none of the second.
KINDS = ["configmaps", "secrets"]


def named(name: str) -> Object:
    return {"metadata": {"name": name}}


def labelled(item: Object, label: str) -> Object:
    return {**item, "metadata": {**item["metadata"], "labels": {"label": label}}}


def stale_writes_conflict(api: Api) -> None:
    """Transactions that compare the revision of a key, and watches with previous values."""
    namespace = api.namespace("conflicts")
    for path in (f"{namespace}/{kind}" for kind in KINDS):
        watch = Watch(api, path)
        first = api.call("POST", path, named("a"))
        assert api.status("POST", path, named("a")) == 409
        api.call("PUT", f"{path}/a", labelled(first, "fresh"))
        assert api.status("PUT", f"{path}/a", labelled(first, "stale")) == 409
        api.call("DELETE", f"{path}/a")
        assert api.status("GET", f"{path}/a") == 404
        watch.expect(["ADDED a", "MODIFIED a", "DELETED a"])


def objects_have_the_size_limit_of_etcd(api: Api) -> None:
    """Values of more than 1 MiB, and the refusal of those above 1.5 MiB."""
    path = api.namespace("sizes") + "/podtemplates"

    def template(name: str, size: int) -> Object:
        container = {"name": "c", "image": "none.invalid/none", "args": ["x" * size]}
        return {**named(name), "template": {"spec": {"containers": [container]}}}

    large = api.call("POST", path, template("large", 1_400_000))
    assert api.call("GET", f"{path}/large") == large
    with api.send("POST", path, template("too-large", 1_700_000)) as refusal:
        assert b"too large" in refusal.read()
    assert api.names(path) == ["large"]


def pages_belong_to_one_revision(api: Api) -> None:
    """Ranges with a limit and a count at an old revision."""
    namespace = api.namespace("pages")
    names = [f"p{number:02}" for number in range(50)]
    for path in (f"{namespace}/{kind}" for kind in KINDS):
        for name in names:
            api.call("POST", path, named(name))
        page = api.call("GET", f"{path}?limit=20")
        api.call("DELETE", f"{path}/p30")
        api.call("POST", path, named("p99"))
        listed = page["items"]
        while token := page["metadata"].get("continue"):
            assert page["metadata"]["remainingItemCount"] == len(names) - len(listed)
            page = api.call("GET", f"{path}?limit=20&continue={token}")
            listed += page["items"]
        assert [name_of(item) for item in listed] == names
        assert api.names(path) == [*names[:30], *names[31:], "p99"]


def cached_lists_are_fresh(api: Api) -> None:
    """Progress requests: they tell the cache of a quiet kind that it has missed nothing."""
    namespace = api.namespace("fresh")
    for number in range(5):
        written = api.call("POST", f"{namespace}/secrets", named(f"s{number}"))
        assert version_of(api.call("GET", f"{namespace}/configmaps")) >= version_of(written)


def events_expire(api: Api) -> None:
    """Leases that nobody renews."""
    path = api.namespace("events") + "/events"
    watch = Watch(api, path)
    sent = time.monotonic()
    api.call("POST", path, {**named("e"), "involvedObject": {"namespace": "events"}})
    watch.expect(["ADDED e", "DELETED e"])
    assert time.monotonic() - sent >= EVENT_TTL_S


def controllers_create_and_collect_pods(api: Api, name: str) -> None:
    """Many watches at once. No node exists, so no pod ever runs."""
    namespace = api.namespace(name)
    deployments = f"/apis/apps/v1/namespaces/{name}/deployments"
    labels = {"app": "web"}
    containers = [{"name": "web", "image": "none.invalid/none"}]
    template = {"metadata": {"labels": labels}, "spec": {"containers": containers}}
    spec = {"replicas": 3, "selector": {"matchLabels": labels}, "template": template}
    api.call("POST", deployments, {**named("web"), "spec": spec})
    wait_for("three pods", lambda: len(api.names(f"{namespace}/pods")) == 3)
    api.call("DELETE", f"{deployments}/web")
    wait_for("the end of the pods", lambda: not api.names(f"{namespace}/pods"))


def writes_go_on_without_the_leader(api: Api) -> None:
    """Only a write that was on its way to the killed node may fail."""
    path = api.namespace("failover") + "/secrets"
    watch = Watch(api, path)
    statuses: dict[str, int] = {}
    durations: list[float] = []

    def write(count: int) -> None:
        for _ in range(count):
            name, sent = f"s{len(statuses):05}", time.monotonic()
            statuses[name] = api.status("POST", path, named(name))
            durations.append(time.monotonic() - sent)

    with ThreadPoolExecutor() as pool:
        killed = pool.submit(kill_leader)
        while not killed.done():
            write(1)
        killed.result()
    write(50)
    failed = {name for name, status in statuses.items() if status != 201}
    print(f"failed writes: {len(failed)}; slowest write: {max(durations):.2f} s")
    assert len(failed) <= 1, {name: statuses[name] for name in failed}
    stored = api.names(path)
    assert set(stored) - failed == set(statuses) - failed
    watch.expect([f"ADDED {name}" for name in stored])


def objects_outlive_the_api_server(plane: ControlPlane) -> None:
    """From here on, the API server compacts the store."""
    paths = [f"/api/v1/namespaces/pages/{kind}" for kind in KINDS]
    before = [plane.api.call("GET", path)["items"] for path in paths]
    plane.kill()
    plane.start_api_server(compaction_interval="3s")
    assert [plane.api.call("GET", path)["items"] for path in paths] == before


def old_revisions_are_gone(api: Api) -> None:
    """Compaction, and the errors of ranges and watches below it."""
    path = api.namespace("compaction") + "/secrets"
    old = version_of(api.call("POST", path, named("a")))
    for name in ["b", "c"]:
        api.call("POST", path, named(name))
    newer = version_of(api.call("GET", f"{path}/c")) - 1
    exact = f"{path}?resourceVersion={newer}&resourceVersionMatch=Exact"
    wait_for("a compaction", lambda: api.status("GET", exact) == 410)
    Watch(api, path, after=old).expect(["ERROR 410"])


def check(plane: ControlPlane) -> None:
    api = plane.api
    plane.start_api_server(compaction_interval="0")
    plane.start_controllers()
    stale_writes_conflict(api)
    objects_have_the_size_limit_of_etcd(api)
    pages_belong_to_one_revision(api)
    cached_lists_are_fresh(api)
    events_expire(api)
    controllers_create_and_collect_pods(api, "before")
    writes_go_on_without_the_leader(api)
    controllers_create_and_collect_pods(api, "after")
    start_nodes()
    objects_outlive_the_api_server(plane)
    old_revisions_are_gone(api)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--programs", type=Path, required=True, help="where kube-apiserver is")
    store, flags = parse_arguments(parser)
    plane = ControlPlane(flags.programs, store)
    try:
        check(plane)
    finally:
        plane.kill()


if __name__ == "__main__":
    main()
