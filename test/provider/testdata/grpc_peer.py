"""A gRPC server and client whose messages are plain bytes.

    grpc_peer.py server
    grpc_peer.py client HOST:PORT

The client reads lines of the form "COMMAND TOKEN", and prints one result for each. All its calls share a connection.
"""

import queue
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import grpc


def serve() -> None:
    def identify(request: bytes, context: grpc.ServicerContext) -> bytes:
        context.set_trailing_metadata([("received", str(len(request)))])
        return " ".join(f"{key}={value}" for key, value in context.invocation_metadata()).encode()

    def fail(_: bytes, context: grpc.ServicerContext) -> None:
        context.abort(grpc.StatusCode.NOT_FOUND, "no such account")

    methods = {
        "Identify": grpc.unary_unary_rpc_method_handler(identify),
        "Fail": grpc.unary_unary_rpc_method_handler(fail),
        "Echo": grpc.stream_stream_rpc_method_handler(lambda requests, _: requests),
    }
    server = grpc.server(ThreadPoolExecutor(32), [grpc.method_handlers_generic_handler("Ledger", methods)])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    print(f"ready: 127.0.0.1:{port}", flush=True)
    sys.stdin.read()


def bearer(token: str) -> list[tuple[str, str]]:
    return [("authorization", f"Bearer {token}")]


class Client:
    def __init__(self, address: str) -> None:
        self.channel = grpc.insecure_channel(address, [("grpc.enable_http_proxy", 0)])
        self.streams: dict[str, tuple[queue.Queue[bytes], Iterator[bytes]]] = {}

    def identify(self, token: str) -> str:
        """Sends 2 MB with forged identity headers, and returns the headers that the server got, and its trailers."""
        forged = [(name, "forged") for name in ("x-auth-subject", "x-auth-email", "x_auth_email", "x.auth.email")]
        response, call = self.channel.unary_unary("/Ledger/Identify").with_call(bytes(2_000_000), metadata=bearer(token) + forged)
        return f"{response.decode()} received={dict(call.trailing_metadata())['received']}"

    def fail(self, token: str) -> str:
        return self.channel.unary_unary("/Ledger/Fail")(b"", metadata=bearer(token)).decode()

    def open(self, token: str) -> str:
        """Opens a bidirectional stream."""
        requests: queue.Queue[bytes] = queue.Queue()
        responses = self.channel.stream_stream("/Ledger/Echo")(iter(requests.get, None), metadata=bearer(token))
        self.streams[token] = requests, responses
        return self.echo(token)

    def echo(self, token: str) -> str:
        """Sends a message on the token's latest stream."""
        requests, responses = self.streams[token]
        requests.put(b"echoed")
        return next(responses).decode()

    def receive(self, token: str) -> str:
        """Waits for a message on the token's latest stream."""
        return next(self.streams[token][1]).decode()

    def run(self) -> None:
        for line in sys.stdin:
            name, token = line.split()
            command: Callable[[str], str] = getattr(self, name)
            try:
                result = command(token)
            except grpc.RpcError as error:
                result = f"{error.code().name} {error.details()!r}"
            print("result:", result, flush=True)


if sys.argv[1] == "server":
    serve()
else:
    Client(sys.argv[2]).run()
