"""fastmcp_client.py URL [CLIENT_ID]: for each line of input, connect with the stored credentials and call whoami.

For a login, it prints "open: URL", and waits for the browser.
"""

import asyncio
import sys
import webbrowser

from fastmcp import Client
from fastmcp.client import OAuth
from key_value.aio.stores.memory import MemoryStore

url, client_id = sys.argv[1], sys.argv[2] if len(sys.argv) > 2 else None
webbrowser.open = lambda address: print("open:", address)


async def main():
    storage = MemoryStore()
    for _ in sys.stdin:
        async with Client(url, auth=OAuth(url, token_storage=storage, client_id=client_id)) as client:
            result = await client.call_tool("whoami")
        print("result:", result.content[0].text)


asyncio.run(main())
