"""Byzantine faults: malicious members, and the evictions with which admins respond."""

from collections.abc import Mapping
from random import Random

from scripts.simulation.world import fake_keys
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.network import Partition, PartitionShape
from scripts.simulation.world.sections import SECTION_KEYS, random_value
from scripts.simulation.world.world import Action, World
from store.document import Options
from store.limits import limit
from store.replica.auth.members import MEMBER_PREFIX, Member, Role, member_value, retirement_value
from store.replica.feature_level import TRUST_LEVEL

SectionChanges = Mapping[str, Options | None]


def removal_changes(member: Member, *, evicted: bool) -> SectionChanges:
    """Return the changes that retire or evict a member."""
    return {MEMBER_PREFIX + member.name: retirement_value(member, evicted=evicted)}


def _running_peers(world: World, machine: Machine) -> list[Machine]:
    """Return the other running machines that this machine considers active members."""
    active = {member.actor for member in machine.running.replica.registry.active}
    return [m for m in world.participants if m is not machine and m.up and m.member.actor in active and m.running.member is not None]


def _isolate(world: World, random: Random, *side: Machine) -> None:
    cut = Partition(PartitionShape.BOTH, frozenset(machine.label for machine in side))
    world.connections.cut(cut, loud=random.random() < 0.5)
    world.at(world.now + random.randint(500, 6_000), world.connections.heal, cut)


def traitor(world: World, random: Random) -> bool:
    """Make a member misbehave and get evicted, or retired if the feature level has no evictions.

    The member keeps signing edits afterwards, and another member relays them.
    """
    admin = random.choice(admins) if (admins := world.admins) else None
    if admin is None or len(others := _running_peers(world, admin)) < 3:
        return False
    role = random.choice(sorted({m.member.role for m in others}))
    culprit = random.choice([m for m in others if m.member.role is role])
    relay, victim = random.sample([m for m in others if m is not culprit], 2)
    world.coverage[f"traitor {role.value}"] += 1
    culprit.retired = True
    if random.random() < 0.6:
        _isolate(world, random, culprit, relay)
    for _ in range(limit("allowance") + 10 if role is Role.OBSERVER and world.small else 5):
        world.at(world.now + random.randrange(2_000), _write_maliciously, world, random, culprit, victim)
    world.at(world.now + random.randrange(3_000), _evict, world, admin, culprit)
    world.at(world.now + random.randint(1_000, 9_000), _relay_forged_edits, world, random, culprit.member, relay, victim)
    world.at(world.now + 10_000, world.destroy, culprit)
    return True


def _evict(world: World, admin: Machine, culprit: Machine) -> None:
    if admin.up and not world.faults_ended and admin.running.replica.was_admitted(culprit.member.actor):
        world.edit(admin, removal_changes(culprit.member, evicted=admin.running.replica.registers.level >= TRUST_LEVEL))


def _malicious_change(world: World, random: Random, author: Member, victim: Machine) -> tuple[SectionChanges, Member]:
    """Return a malicious change that the author's role permits, and the identity under which the attacker continues."""
    if author.role is Role.OBSERVER:
        return {MEMBER_PREFIX + author.name: member_value(author) | {"padding": "x" * random.randrange(200)}}, author
    if author.role is Role.EDITOR or random.random() < 0.6:
        key = random.choice(SECTION_KEYS)
        return {key: None if random.random() < 0.3 else random_value(random, key)}, author
    if random.random() < 0.4:
        world.coverage["traitor retires another"] += 1
        return removal_changes(victim.member, evicted=False), author
    puppet = fake_keys.fake_member(f"x{len(world.machines)}")
    world.add(puppet).gone = True  # not a real machine, only keys that the attacker controls
    world.coverage["traitor lets an admin in"] += 1
    return {MEMBER_PREFIX + puppet.name: member_value(puppet)}, puppet


def _write_maliciously(world: World, random: Random, culprit: Machine, victim: Machine) -> None:
    if culprit.up and not world.faults_ended and culprit.running.replica.was_admitted(victim.member.actor):
        world.edit(culprit, _malicious_change(world, random, culprit.member, victim)[0])


def _relay_forged_edits(world: World, random: Random, author: Member, relay: Machine, victim: Machine) -> None:
    if (
        world.faults_ended
        or not relay.up
        or relay.writing
        or not all(map(relay.running.replica.was_admitted, (author.actor, victim.member.actor)))
    ):
        return
    world.crash(relay)
    for _ in range(random.randint(1, 4)):
        changes, next_author = _malicious_change(world, random, author, victim)
        world.inject_edit(relay, author, changes)
        author = next_author
    world.start(relay)


def duel(world: World, random: Random) -> bool:
    """Make two admins write and evict each other across a partition, each with another member on its side."""
    admins = [m for m in world.admins if not m.retired and m.running.replica.registers.level >= TRUST_LEVEL]
    if len(admins) < 2:
        return False
    first, second = random.sample(admins, 2)
    peers = _running_peers(world, first)
    if len(peers) < 3 or second not in peers or first not in _running_peers(world, second):
        return False
    _isolate(world, random, first, random.choice([m for m in peers if m is not second]))
    for admin, culprit in ((first, second), (second, first)):
        key = random.choice(SECTION_KEYS)
        world.edit(admin, {key: random_value(random, key)})
        _evict(world, admin, culprit)
    world.coverage["admins evict each other"] += 1
    return True


BYZANTINE_FAULTS: dict[str, tuple[Action, int]] = {"traitor": (traitor, 2), "duel": (duel, 2)}
