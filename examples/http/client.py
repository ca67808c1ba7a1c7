"""Create, check, disable and delete one client: client.py unix:SOCKET, or client.py HOST:PORT PEM-FILE."""

import http.client
import json
import socket
import ssl
import sys
import uuid
from typing import Any


class Node(http.client.HTTPConnection):
    def __init__(self, address: str, pem: str = "") -> None:
        super().__init__("node")
        self.address, self.pem = address, pem

    def connect(self) -> None:
        if self.address.startswith("unix:"):
            self.sock = socket.socket(socket.AF_UNIX)
            self.sock.connect(self.address.removeprefix("unix:"))
            return
        tls = ssl.create_default_context(cafile=self.pem)
        tls.check_hostname = False  # nodes are authenticated by the cluster's CA, not by their host names
        tls.load_cert_chain(self.pem)
        host, port = self.address.rsplit(":", 1)
        self.sock = tls.wrap_socket(socket.create_connection((host, int(port))))

    def call(self, method: str, path: str, body: Any = None, headers: dict[str, str] | None = None) -> tuple[Any, str]:
        """Send a request, and return the response's JSON and ETag."""
        self.request(method, path, None if body is None else json.dumps(body), headers or {})
        response = self.getresponse()
        result = json.load(response)
        if response.status >= 300:
            raise RuntimeError(result["error"]["message"])
        return result, response.getheader("ETag", "")


node = Node(*sys.argv[1:])
path = "/v1/tenants/acme/clients/reports"

# The response is the only place where the generated secret appears.
new = {"client_id": "reports", "grant_types": ["client_credentials"]}
created, _ = node.call("POST", "/v1/tenants/acme/clients", new, {"Idempotency-Key": str(uuid.uuid4())})

client, etag = node.call("GET", path)
print(client["client_id"], "may use", client["grant_types"])
check = {"client_secret": created["client_secret"]}
print(node.call("POST", path + "/check", check)[0]["good"])

# With If-Match, a request fails if someone else has changed the client in the meantime.
_, etag = node.call("PATCH", path, {"enabled": False}, {"If-Match": etag})
print(node.call("POST", path + "/check", check)[0]["good"])
node.call("DELETE", path, headers={"If-Match": etag})
