"""Checks that the objects of the last run have their versions, and adds further ones.

kube_objects.py PROGRAMS URL COUNT
"""

import json
import sys
from pathlib import Path

from kube_api import Api, version_of
from kube_programs import ControlPlane
from store import Store

KINDS = ["configmaps", "secrets"]
SAVED = Path("versions.json")


def versions(api: Api) -> dict[str, int]:
    paths = [f"/api/v1/namespaces/default/{kind}" for kind in KINDS]
    paths += ["/api/v1/namespaces", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"]
    items = (item for path in paths for item in api.call("GET", path)["items"])
    return {item["metadata"]["uid"]: version_of(item) for item in items}


def main(programs: str, url: str, count: str) -> None:
    plane = ControlPlane(Path(programs), Store([url], None, None, None))
    try:
        plane.start_api_server("5s")
        found = versions(plane.api)
        assert not SAVED.exists() or found == json.loads(SAVED.read_text())
        for number in range(len(found), len(found) + int(count)):
            path = f"/api/v1/namespaces/default/{KINDS[number % 2]}"
            made = plane.api.call("POST", path, {"metadata": {"name": f"object-{number}"}})
            assert version_of(made) > max(found.values())
        SAVED.write_text(json.dumps(versions(plane.api), indent=0))
    finally:
        plane.kill()


main(*sys.argv[1:])
