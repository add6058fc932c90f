# SPDX-License-Identifier: Apache-2.0
"""A transparent TCP proxy, like that of a service mesh. It forwards each redirected connection to its original destination.

usage: sidecar.py PORT MARK     its own connections carry MARK, so that the firewall does not redirect them again
"""

import asyncio
import contextlib
import socket
import struct
import sys

SO_ORIGINAL_DST = 80


async def copy(reader, writer):
    with contextlib.closing(writer), contextlib.suppress(OSError):
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()


async def forward(reader, writer):
    port, address = struct.unpack("!2xH4s8x", writer.get_extra_info("socket").getsockopt(socket.SOL_IP, SO_ORIGINAL_DST, 16))
    with contextlib.closing(writer), contextlib.suppress(OSError):
        upstream = socket.socket()
        upstream.setblocking(False)
        upstream.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, int(sys.argv[2]))
        await asyncio.get_running_loop().sock_connect(upstream, (socket.inet_ntoa(address), port))
        upstream_reader, upstream_writer = await asyncio.open_connection(sock=upstream)
        await asyncio.gather(copy(reader, upstream_writer), copy(upstream_reader, writer))


async def main():
    server = await asyncio.start_server(forward, "0.0.0.0", int(sys.argv[1]))
    print("listening", flush=True)
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
