# SPDX-License-Identifier: Apache-2.0
"""Decentralized clusters by gossip. Start with Node, or with AsyncNode for asyncio."""

from ._asyncio import AsyncNode
from ._base import BaseNode
from ._blocking import Node
from ._errors import (
    CallError,
    ClosedError,
    Error,
    HandlerError,
    IncompleteError,
    InvalidArgumentError,
    LimitError,
    NetworkError,
    NoHandlerError,
    NotFoundError,
    RejectedError,
    SecurityError,
    StorageError,
    TimedOutError,
    UnknownMemberError,
    WrongTypeError,
)
from ._native import VERSION
from ._placement import ShardTable
from ._types import TLS, Change, Entry, Lagged, Member, MemberChange, MemberEvent, Report, Request, Status, UserEvent
from ._values import Payload, Value, ValueType
from ._waiting import Stream

__version__ = VERSION
__all__ = [
    "AsyncNode",
    "BaseNode",
    "CallError",
    "Change",
    "ClosedError",
    "Entry",
    "Error",
    "HandlerError",
    "IncompleteError",
    "InvalidArgumentError",
    "Lagged",
    "LimitError",
    "Member",
    "MemberChange",
    "MemberEvent",
    "NetworkError",
    "NoHandlerError",
    "Node",
    "NotFoundError",
    "Payload",
    "RejectedError",
    "Report",
    "Request",
    "SecurityError",
    "ShardTable",
    "Status",
    "StorageError",
    "Stream",
    "TLS",
    "TimedOutError",
    "UnknownMemberError",
    "UserEvent",
    "Value",
    "ValueType",
    "WrongTypeError",
]
