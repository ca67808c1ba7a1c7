"""Read a tenant from a node's HTTP API, with the file that "cpctl context export" writes.

The node's certificate is verified against the cluster's CA. Only the host name check is skipped.
"""
from typing import Any

import requests


class NodeAdapter(requests.adapters.HTTPAdapter):
    def init_poolmanager(self, *args: Any, **kwargs: Any) -> None:
        super().init_poolmanager(*args, assert_hostname=False, **kwargs)


session = requests.Session()
session.trust_env = False  # otherwise REQUESTS_CA_BUNDLE would replace the cluster's CA
session.verify = session.cert = "reports.pem"
session.mount("https://", NodeAdapter())
print(session.get("https://10.0.0.1:7700/v1/tenants/acme", timeout=30).text)
