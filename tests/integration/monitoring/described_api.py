"""An API client that holds every request and answer against controller/service/api/openapi.yaml."""
import contextlib
import http.client
import json
import re
import ssl

import jsonschema
import yaml

from lab.controllers import API_PORT, ROOT, OutcomeUnknown

DESCRIPTION = yaml.safe_load((ROOT / "controller/service/api/openapi.yaml").read_text())


def resolve(node):
    while "$ref" in node:
        target = DESCRIPTION
        for key in node["$ref"].split("/")[1:]:
            target = target[key]
        node = target
    return node


def strict(schema):
    """The JSON Schema for an OpenAPI 3.0 schema, except that a member without a description is an error."""
    schema = dict(resolve(schema))
    if schema.pop("nullable", False):
        schema["type"] = [schema["type"], "null"]
    if "properties" in schema:
        schema["properties"] = {name: strict(member) for name, member in schema["properties"].items()}
        schema["additionalProperties"] = False
    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), dict):
            schema[key] = strict(schema[key])
    return schema


def validate(value, schema):
    jsonschema.Draft4Validator(strict(schema)).validate(value)


def find_operation(method, path):
    return next(item[method.lower()] for pattern, item in DESCRIPTION["paths"].items()
                if re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", pattern), path.partition("?")[0]))


class Api:
    def __init__(self, group):
        self.group = group
        self.succeeded = set()  # The ids of the operations that have answered 200.

    def open(self, method, path, body=None, role="operator", member=None, headers=None):
        context = ssl.create_default_context(cafile=self.group.tls / "ca.crt")
        context.load_cert_chain(self.group.tls / f"{role}.crt", self.group.tls / f"{role}.key")
        member = member or next(it for it in self.group if it.process.poll() is None)
        connection = http.client.HTTPSConnection(member.host.address, API_PORT, context=context, timeout=90)
        with self.group.operator.network():
            connection.request(method, path, body, {"Connection": "close", **(headers or {})})
        return connection.getresponse()

    def call(self, method, path, body=None, expect=200, **options):
        """`expect` None accepts any status."""
        operation = find_operation(method, path)
        if body is not None and expect == 200:
            validate(body, operation["requestBody"]["content"]["application/json"]["schema"])
        with self.open(method, path, None if body is None else json.dumps(body), **options) as response:
            media_type, text = response.headers.get_content_type(), response.read().decode()
        if expect not in (None, response.status):
            failure = OutcomeUnknown if response.status in (503, 504) else AssertionError
            raise failure(f"{method} {path}: {response.status} {text}")
        answer = json.loads(text) if media_type == "application/json" else text
        responses = operation["responses"]
        described = resolve(responses.get(str(response.status), responses["default"]))
        validate(answer, described["content"][media_type]["schema"])
        if response.status == 200:
            self.succeeded.add(operation["operationId"])
        return answer

    def get(self, path, **options):
        return self.call("GET", path, **options)

    def post(self, path, body=None, **options):
        return self.call("POST", path, body, **options)

    @contextlib.contextmanager
    def events(self, member, after=None):
        """An iterator that waits for each event. It ends when the controller closes the stream."""
        def read(response):
            for line in response:
                if line.startswith(b"data: "):
                    event = json.loads(line.removeprefix(b"data: "))
                    validate(event, {"$ref": "#/components/schemas/StreamEvent"})
                    yield event

        headers = {"Last-Event-ID": after} if after else {}
        with self.open("GET", "/v1/events", role="viewer", member=member, headers=headers) as response:
            assert (response.status, response.headers.get_content_type()) == (200, "text/event-stream")
            yield read(response)
