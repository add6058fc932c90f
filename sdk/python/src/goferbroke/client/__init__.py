# SPDX-License-Identifier: Apache-2.0
"""A client of a running `gofer node`, in pure Python. Start with Client, or with AsyncClient for asyncio.

The data types and the other exceptions are those of the package goferbroke.
"""

from ._announcing import Announcement, AsyncAnnouncement
from ._clients import AsyncClient, Client
from ._errors import DisconnectedError, NoNodeError, ProtocolError
from ._stream import Stream

__all__ = ["Announcement", "AsyncAnnouncement", "AsyncClient", "Client", "DisconnectedError", "NoNodeError", "ProtocolError", "Stream"]
