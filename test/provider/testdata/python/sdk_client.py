"""A client on version 1 or 2 of the official SDK, which calls whoami for each line of input.

    sdk_client.py URL person CODE   CODE defines the variable metadata
    sdk_client.py URL service PEM   PEM is the private key of the client "signer"

For a login, it prints "open: URL", and reads the URL of the callback.
"""

import asyncio
import sys
from urllib.parse import parse_qsl, urlsplit

import mcp
from mcp.client.auth import OAuthClientProvider
from mcp.client.auth.extensions import client_credentials
from mcp.client.streamable_http import create_mcp_http_client, streamable_http_client

url, kind, setting = sys.argv[1:]


class Storage:
    tokens = client = None

    async def get_tokens(self):
        return self.tokens

    async def set_tokens(self, tokens):
        self.tokens = tokens

    async def get_client_info(self):
        return self.client

    async def set_client_info(self, client):
        self.client = client


async def open_browser(address):
    print("open:", address)


async def read_callback():
    query = dict(parse_qsl(urlsplit(input()).query))
    if hasattr(mcp.shared.auth, "AuthorizationCodeResult"):  # version 2
        return mcp.shared.auth.AuthorizationCodeResult(**query)
    return query["code"], query["state"]


def new_auth():
    if kind == "service":
        key = client_credentials.SignedJWTParameters(issuer="signer", subject="signer", signing_key=setting, signing_algorithm="ES256")
        return client_credentials.PrivateKeyJWTOAuthProvider(url, Storage(), "signer", key.create_assertion_provider())
    variables = {}
    exec(setting, variables)
    return OAuthClientProvider(url, variables["metadata"], Storage(), open_browser, read_callback)


async def main():
    async with (
        create_mcp_http_client(auth=new_auth()) as http,
        streamable_http_client(url, http_client=http) as streams,
        mcp.ClientSession(*streams[:2]) as session,
    ):
        await session.initialize()
        while await asyncio.to_thread(sys.stdin.readline):
            print("result:", (await session.call_tool("whoami", {})).content[0].text)


asyncio.run(main())
