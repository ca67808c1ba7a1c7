"""Apply manifests, read a client and check its secret: client.py unix:SOCKET, or client.py HOST:PORT PEM-FILE."""
import http.client
import json
import secrets
import socket
import ssl
import sys
import uuid


class Node(http.client.HTTPConnection):
    def __init__(self, address, pem=None):
        super().__init__("node")
        self.address, self.pem = address, pem

    def connect(self):
        if self.address.startswith("unix:"):
            self.sock = socket.socket(socket.AF_UNIX)
            self.sock.connect(self.address.removeprefix("unix:"))
            return
        tls = ssl.create_default_context(cafile=self.pem)
        tls.check_hostname = False  # nodes are authenticated by the cluster's CA, not by their host names
        tls.load_cert_chain(self.pem)
        host, port = self.address.rsplit(":", 1)
        self.sock = tls.wrap_socket(socket.create_connection((host, int(port))))

    def ask(self, method, path, body=None, headers={}):
        self.request(method, path, json.dumps(body) if body else None, headers)
        response = self.getresponse()
        answer = json.load(response)
        if response.status != 200:
            raise RuntimeError(answer["error"]["message"])
        return answer


node = Node(*sys.argv[1:])
secret = secrets.token_urlsafe(32)
manifests = [
    {"kind": "client", "tenant": "acme", "client_id": "reports", "grant_types": ["client_credentials"], "client_secret": secret},
]
applied = node.ask("POST", "/v1/apply", manifests, {"Idempotency-Key": str(uuid.uuid4())})
print(applied["created"], "created,", applied["updated"], "updated")

client = node.ask("GET", "/v1/tenants/acme/clients/reports")
print(client["client_id"], "may use", client["grant_types"])

for guess in secret, "another":
    print(node.ask("POST", "/v1/tenants/acme/clients/reports/check", {"client_secret": guess})["good"])
