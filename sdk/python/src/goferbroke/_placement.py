# SPDX-License-Identifier: Apache-2.0
"""The owners of each shard, as a pure function of the members."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from ._native import assign_shards, shard_of
from ._types import Member


@dataclass(frozen=True, init=False)
class ShardTable:
    """The owners of each shard. Every node, in every language, computes the same table from the same members.

    `owners[shard]` has the names of a shard's owners, the primary first. It is shorter than `replicas` if there are too few members.
    """

    owners: tuple[tuple[str, ...], ...] = field(repr=False)

    def __init__(self, members: Iterable[Member] | Mapping[str, Mapping[str, str]], count: int, replicas: int = 1) -> None:
        """Assigns `count` shards (1 to 65,536) with `replicas` owners each (1 to 16) to all of `members`, whatever their status.

        `members` can also map names to tags. The tags that matter are `zone`, `weight` (0 to 10,000; 1 by default) and
        `draining` ("true" counts as weight 0). Raises InvalidArgumentError for a number out of range or a repeated name.
        """
        pairs = list(members.items() if isinstance(members, Mapping) else map(_name_and_tags, members))
        rows = tuple((name, tags.get("zone", ""), tags.get("weight", ""), tags.get("draining", "")) for name, tags in pairs)
        positions = memoryview(assign_shards(rows, count, replicas)).cast("I")
        shards = (positions[first : first + replicas] for first in range(0, len(positions), replicas))
        object.__setattr__(self, "owners", tuple(tuple(rows[i][0] for i in shard if i < len(rows)) for shard in shards))

    def shard_of(self, key: str | bytes) -> int:
        """The shard that a key belongs to. It depends only on the number of shards. Text counts as its UTF-8 bytes."""
        return shard_of(key.encode() if isinstance(key, str) else key, len(self.owners))

    def owners_of(self, key: str | bytes) -> tuple[str, ...]:
        """The owners of a key's shard, the primary first."""
        return self.owners[self.shard_of(key)]


def _name_and_tags(member: Member) -> tuple[str, Mapping[str, str]]:
    if not isinstance(member, Member):
        raise TypeError(f"expected Member objects or a mapping from names to tags, not an item of {type(member)}")
    return member.name, member.tags
