# SPDX-License-Identifier: Apache-2.0
"""All that the client guesses about nodes of release 0.5 and earlier. Later nodes list their capabilities."""

from typing import Any

from .._errors import Error

# The answer to `capabilities` that stands for such a node. The client asks only about what came later.
CAPABILITIES: dict[str, Any] = {"verbs": {}}

_FIELDS_SINCE_0_5 = {"announce": ("age_ms", "report_age_ms"), "services_watch": ("lost", "remembered")}


def may_be_from_0_4(error: Error) -> bool:
    """Whether the request is worth sending again with fields_for_0_4. Nodes after 0.5 give each bad_request a cause."""
    return error._node_code == "bad_request" and error._node_cause is None


def fields_for_0_4(verb: str, fields: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if name not in _FIELDS_SINCE_0_5[verb]}


def explain_unknown_verb(verb: str) -> str | None:
    if verb.startswith("shared_"):
        return f"the node is too old for shared values (it does not know the verb {verb!r}); upgrade it"
    if verb.startswith(("announce", "services")):
        return f"the node is too old for this call (it does not know the verb {verb!r}); upgrade it"
    if verb == "emit":
        return "the node is too old for emit (it does not know that verb); upgrade it, or use send_event"
    return None
