"""Compares the answers of a test node with its /openapi.json, and overwrites its keys.

usage: openapi.py ORIGIN SEED PHASES EXAMPLES

A tour first asks for the answers that random requests seldom reach, and reads the endless watches.
Then schemathesis generates requests in these PHASES, EXAMPLES for each operation.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

import jsonschema_rs
import requests
import schemathesis
from schemathesis.cli import schemathesis as command_line

CHECKS = [
    "not_a_server_error",
    "status_code_conformance",
    "content_type_conformance",
    "response_headers_conformance",
    "response_schema_conformance",
    "unsupported_method",
    "allow_header_conformance",
]
TIMEOUT_S = 60

ORIGIN, SEED, PHASES, EXAMPLES = sys.argv[1:]

# The operations that have answered with 200.
served = set()


def closed(document):
    """Forbids fields that are not described. Clients allow them, for the sake of later releases."""
    schemas = document["components"]["schemas"]
    bases = [part["$ref"] for it in schemas.values() for part in it.get("allOf", [])]
    for name, schema in schemas.items():
        is_object = "properties" in schema or "allOf" in schema
        if is_object and f"#/components/schemas/{name}" not in bases:
            schema["unevaluatedProperties"] = False
    return document


DOCUMENT = closed(requests.get(f"{ORIGIN}/openapi.json", timeout=TIMEOUT_S).json())
API = schemathesis.openapi.from_dict(DOCUMENT)


def validate(value, schema):
    jsonschema_rs.validate({**schema, "components": DOCUMENT["components"]}, value)


def check_examples(part):
    """Validates each example against the schema that it belongs to."""
    if isinstance(part, dict):
        if "example" in part:
            validate(part["example"], part["schema"])
        for example in part.get("examples", []):
            validate(example, part)
        for name, inner in part.items():
            # That example is a whole stream, but its schema is that of one event.
            if name != "text/event-stream":
                check_examples(inner)


def case_of(operation, path=None, **parts):
    return API.find_operation_by_id(operation).Case(path_parameters=path, **parts)


@schemathesis.hook
def after_call(_context, case, response):
    if response.status_code == 200:
        served.add(case.operation.definition.raw["operationId"])


def check(case, response, status):
    assert response.status_code == status, f"{case}: {response.status_code} {response.text}"
    case.validate_response(response, checks=schemathesis.checks.CHECKS.get_by_names(CHECKS))


def ask(status, operation, path=None, **parts):
    case = case_of(operation, path, **parts)
    response = case.call(base_url=ORIGIN, timeout=TIMEOUT_S)
    check(case, response, status)
    return response


def watch(until, operation, path=None, **parts):
    """Checks a stream up to the first event with the text `until`."""
    case = case_of(operation, path, **parts)
    request = case.as_transport_kwargs(base_url=ORIGIN)
    with requests.request(**request, stream=True, timeout=TIMEOUT_S) as stream:
        text = b""
        for chunk in stream.iter_content(chunk_size=None):
            text += chunk
            if until in text and text.endswith(b"\n\n"):
                break
        assert until in text, f"{case}: {text}"
        headers = {name: [value] for name, value in stream.headers.items()}
        begin = schemathesis.Response(stream.status_code, headers, text, stream.request, 0, False)
    check(case, begin, 200)
    for line in text.splitlines():
        if line.startswith(b"data: ["):
            changes = json.loads(line.removeprefix(b"data: "))
            validate(changes, {"items": {"$ref": "#/components/schemas/Change"}})


def tour_of_keys():
    key, once = {"key": "tour/1"}, {"Idempotency-Key": "tour"}
    tag = ask(200, "setKey", key, body=b"\xff", headers=once).headers["etag"][0]
    ask(422, "setKey", key, body=b"other", headers=once)
    ask(409, "setKey", key, query={"if-absent": "true"})
    ask(412, "setKey", key, headers={"If-None-Match": "*"})
    ask(413, "setKey", {"key": "k" * 50_000})
    ask(415, "setKey", key, headers={"Content-Encoding": "gzip"})
    ask(200, "getKey", key)
    ask(200, "getKey", key, query={"prefix": "true"})
    ask(304, "getKey", key, headers={"If-None-Match": tag})
    ask(403, "getKey", key, headers={"Origin": "null"})
    ask(200, "setKey", {"key": "tour/2"}, query={"ttl": "1h"})
    assert ask(200, "listKeys", query={"prefix": "true", "limit": 1}).json()["next"]
    ask(200, "listKeys", query={"prefix": "true", "keys": "true"})
    steps = [
        {"get": key},
        {"put": {**key, "value": "red"}},
        {"incr": {"key": "tour/count"}},
        {"del": {"key": "tour/2"}},
    ]
    ask(409, "runTransaction", body={"if": [{"absent": "tour/1"}], "else": steps})
    ask(409, "runTransaction", body={"then": [{"put": {**key, "value": "", "lease": 999}}]})
    assert len(ask(200, "getHistory", key).json()["changes"]) > 1
    ask(200, "deleteKey", {"key": "tour/"}, query={"prefix": "true"})
    ask(200, "deleteKeyByParameter", query={"prefix": "true", "all": "true"})


def tour_of_leases():
    lease = {"id": ask(200, "grantLease", query={"ttl": "1h"}).json()["id"]}
    assert ask(200, "listLeases").json()["leases"]
    for status in [200, 404]:
        for operation in ["getLease", "renewLease", "revokeLease"]:
            ask(status, operation, lease)


def tour_of_watches():
    key, source = {"key": "tour/1"}, {"Accept": "text/event-stream"}
    watch(b'"delete"', "watchKey", key, query={"rev": 1})
    watch(b'"delete"', "watchAllKeys", query={"prefix": "true", "prev": "true", "rev": 1})
    watch(b"event: position", "watchKey", key, headers=source)
    watch(b"event: gone", "watchKey", key, headers={**source, "Last-Event-ID": "999999"})
    ask(400, "watchKey", key, query={"rev": 999999})
    ask(400, "watchAllKeys")


def tour_of_logins():
    """Enables auth for a while. The environment names the program kvctl and its cluster."""

    def kvctl(line):
        command = [os.environ["KVCTL"], *line.split()]
        subprocess.run(command, input=b"sesame", check=True, capture_output=True)

    login = {"user": "ada", "password": "sesame"}
    ask(409, "logIn", body=login)
    kvctl("user add ada --password-stdin")
    kvctl("role add tour")
    kvctl("role grant tour tour/ --prefix")
    kvctl("user grant ada tour")
    kvctl("auth enable")
    ask(401, "getKey", {"key": "tour/1"})
    token = {"Authorization": "Bearer " + ask(200, "logIn", body=login).json()["token"]}
    assert ask(200, "getCaller", headers=token).json()["permissions"]
    ask(403, "getKey", {"key": "other"}, headers=token)
    history = ask(200, "getHistory", {"key": "tour/1"}, query={"authors": "true"}, headers=token)
    assert history.json()["changes"][0]["author"]
    kvctl("auth disable")


def generate_requests():
    Path("openapi.json").write_text(json.dumps(DOCUMENT))
    arguments = f"""run openapi.json --url {ORIGIN} --checks {",".join(CHECKS)}
        --exclude-tag watches --seed {SEED} --phases {PHASES} --max-examples {EXAMPLES}
        --request-timeout {TIMEOUT_S} --generation-database none
        --suppress-health-check all --warnings off --no-color"""
    try:
        command_line(arguments.split())
    except SystemExit as end:
        assert end.code == 0, "schemathesis has found a failure"


def main():
    API.validate()
    check_examples(DOCUMENT)
    tour_of_keys()
    tour_of_leases()
    tour_of_watches()
    tour_of_logins()
    generate_requests()
    operations = [it for path in DOCUMENT["paths"].values() for it in path.values()]
    finite = {it["operationId"] for it in operations if "watches" not in it["tags"]}
    missed = finite - served
    assert not missed, f"no request got status 200 from {sorted(missed)}"


main()
