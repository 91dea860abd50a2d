"""Responses about keys, the removal of nodes, and the recovery of a cluster."""

from collections.abc import Mapping
from typing import NotRequired, TypedDict

from agent.responses.membership import TokenJson


class KeysJson(TypedDict):
    """This node's public keys, and the progress of the last rotation."""

    node: str
    actor: str
    mesh_key: str
    join_key: str
    signing_key: str
    state: str
    waiting_for: list[str]
    request: str | None


class RotationJson(KeysJson):
    """The result of a key rotation."""

    dry_run: bool


class RevokedEditJson(TypedDict):
    """A change that an eviction revokes."""

    edit: str
    author: str
    wall: str
    reason: str
    keys: list[str]


class RevocationsJson(TypedDict):
    """Revoked changes, newest first, and the LUNs and nodes that they affect."""

    edits: list[RevokedEditJson]
    more_edits: int
    luns: list[str]
    members: list[str]


class HeldSectionJson(TypedDict):
    """A section whose value becomes `then` when an admin confirms the revocation."""

    key: str
    then: Mapping[str, str] | None


class RevokedJson(RevocationsJson):
    """The revoked changes. Send `digest` to confirm them."""

    held: list[HeldSectionJson]
    digest: str


class RetainedJson(TypedDict):
    """The contributions of an evicted node that remain valid."""

    members: list[str]
    sections: list[str]


class EvictionJson(TypedDict):
    """The effects of an eviction. The fields are absent if a node is only retired."""

    falls: NotRequired[RevocationsJson]
    stays: NotRequired[RetainedJson]
    warnings: NotRequired[list[str]]


class RemovalJson(EvictionJson):
    """The result of retiring or evicting a node."""

    retired: str
    evicted: bool
    dry_run: bool


class EvictedNodeJson(RemovalJson):
    """The result of evicting a node, with the valid join tokens of this node and the admins that may have more."""

    tokens: list[TokenJson]
    other_admins: list[str]


class AcceptedKeysJson(EvictionJson):
    """The result of signing a node's new keys, which evicts its old keys."""

    node: str
    role: str
    signing_key: str
    dry_run: bool


class VoteJson(TypedDict):
    """A vote to pass to the node that is to become an admin."""

    vote: str


class PromotionJson(TypedDict):
    """The result of promoting this node to admin."""

    admin: str
    voters: list[str]
    dry_run: bool


class AddressJson(TypedDict):
    """Whether a node is connected."""

    name: str
    connected: bool


class SplitJson(TypedDict):
    """The changes on this side of a split cluster that the other sides lack."""

    sides: list[str]
    text: str
    removed: list[str]
    removals_complete: bool
    overrides: str | None
