"""An MCP server that runs behind a gate, and so needs no authentication code.

It trusts the gate's headers, so only the gate may be able to reach it.
docs/tokens/relying-parties.md#mcp-in-python shows how to run both.
"""

import argparse
from urllib.parse import unquote

import uvicorn
from mcp.server.mcpserver import Context, MCPServer
from mcp.server.transport_security import TransportSecuritySettings

server = MCPServer("acme")


@server.tool()
def whoami(ctx: Context) -> str:
    """Return the caller's subject."""
    if not ctx.headers or "x-auth-subject" not in ctx.headers:
        raise RuntimeError("the request did not pass a gate")
    return unquote(ctx.headers["x-auth-subject"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=3000, help="port on 127.0.0.1")
    parser.add_argument("--socket", help="Unix socket to use instead of a port")
    parser.add_argument("--origin", nargs="+", default=[], help="origins to allow")
    args = parser.parse_args()

    # On a socket, the gate sends a Host without a port, which the SDK's default refuses.
    security = TransportSecuritySettings(
        allowed_hosts=["127.0.0.1:*", "localhost:*", "localhost"],
        allowed_origins=["http://127.0.0.1:*", "http://localhost:*", *args.origin],
    )
    app = server.streamable_http_app(transport_security=security)
    uvicorn.run(app, host="127.0.0.1", port=args.port, uds=args.socket)


if __name__ == "__main__":
    main()
