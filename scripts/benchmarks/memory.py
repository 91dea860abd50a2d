"""Memory benchmark: the memory a node needs for the whole cluster's health, and the size of a digest after many edits."""

import contextlib
import multiprocessing
import os
from collections import Counter, deque
from collections.abc import Iterator, Sequence
from functools import partial
from multiprocessing.connection import Connection
from random import Random

import msgspec

from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from agent.cluster.view.matrix.cell_json import row_json
from apply.config.expected_nodes import ExpectedNodes
from apply.config.model import Lun, Model, PathmeshDefaults
from apply.health.maps.derive import PollState, derive_map_cells
from apply.health.maps.inputs import PollInputs
from apply.multipathd.topology import DaemonPath, Map, PathGroup, Topology
from gossip.engine import Engine
from gossip.events import EngineEffect, Send
from gossip.health_streams import HealthStreams, split_delta
from gossip.state import EngineIdentity
from gossip.wire import codec
from gossip.wire.messages import Delta, Digest
from gossip.wire.transport import MessageReceived, PeerUp
from scripts.benchmarks.support.harness import log_progress, rss_mb
from scripts.benchmarks.support.table import ResultRow, Statistic, Target
from scripts.simulation.world import fake_keys
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.matrix import Expectation, Freshness, RowInputs
from store.health.streams import MergeResult, OwnStream
from store.replica.auth.members import Member, Registry
from store.replica.edits import Edit, SignedEdit, encode_body, seal, sorted_changes
from store.replica.replica import Replica

NODES = 100
LUNS = 500
PATHS = 4
MAX_MB = 80.0
AUTHORS = 8
EDITED_KEYS = 64
FEW, MANY = 1_000, 100_000
COMPACT_EVERY = 1_000
START_TIME = 1_783_082_760.0


def measure(quick: bool) -> list[ResultRow]:
    """Measure each cluster size in a separate process, and the size of a digest that a real engine sends."""
    rounds = 1 if quick else 3
    all_nodes_mb, half_nodes_mb, matrix_mb = [], [], []
    for _ in range(rounds):
        half_nodes_mb.append(_memory_growth(NODES // 2)[0])
        health_mb, with_matrix = _memory_growth(NODES)
        all_nodes_mb.append(health_mb)
        matrix_mb.append(with_matrix)
    log_progress(f"memory: {all_nodes_mb[-1]:.0f} MB")
    few, many = digest_sizes((FEW, MANY))
    size = f"{LUNS} LUNs x {PATHS} paths"
    return [
        ResultRow(
            f"memory: health of {NODES} nodes x {size}",
            "MB",
            tuple(all_nodes_mb),
            Target(Statistic.WORST, MAX_MB),
            note=f"resident; with the rows of the matrix and its JSON, after the first request for it, {max(matrix_mb):.0f} MB",
        ),
        ResultRow(
            f"memory: {NODES} nodes against {NODES // 2}",
            "x",
            tuple(a / b for a, b in zip(all_nodes_mb, half_nodes_mb, strict=True)),
            Target(Statistic.WORST, 2.2),
            note=f"{NODES // 2} nodes: {max(half_nodes_mb):.0f} MB",
        ),
        ResultRow(
            f"memory: full digest after {MANY:,} edits against {FEW:,}",
            "x",
            (many / few,),
            Target(Statistic.WORST, 1.2),
            note=f"{few} and {many} bytes, {AUTHORS} authors, fully compacted",
        ),
    ]


# -- health -----------------------------------------------------------------------------------------------------------


def _memory_growth(nodes: int) -> tuple[float, float]:
    """Return a node's memory growth in MB after it receives the health of all nodes, and after it builds the matrix."""
    names = [f"n{number}" for number in range(1, nodes + 1)]
    with _measured_process(names) as pipe:
        for number, name in enumerate(names):
            for frames in _health_messages(name, number):
                pipe.send(frames)
        pipe.send(None)
        if not pipe.poll(300):
            raise AssertionError("the process that holds the health did not answer")
        try:
            health_mb, matrix_mb = pipe.recv()
        except EOFError:
            raise AssertionError("the process that holds the health failed") from None
        return health_mb, matrix_mb


@contextlib.contextmanager
def _measured_process(names: list[str]) -> Iterator[Connection]:
    spawn = multiprocessing.get_context("spawn")
    parent_end, child_end = spawn.Pipe()
    process = spawn.Process(target=_receive_health, args=(child_end, names), daemon=True)
    process.start()
    child_end.close()  # Otherwise the pipe would stay open if the process fails.
    try:
        yield parent_end
        process.join(10)
    finally:
        if process.is_alive():
            process.terminate()
            process.join(10)


def _receive_health(pipe: Connection, names: list[str]) -> None:
    """Run the measured process: merge the incoming messages, then report the memory growth without and with the matrix.

    The first node's messages are treated as this process's own health.
    """
    registry = Registry({name: fake_keys.fake_member(name) for name in names})
    own = OwnStream(
        names[0], fake_keys.fake_actor(f"{names[0]}/0"), 1, partial(fake_keys.fake_sign, fake_keys.fake_member(names[0]).signing_key), 0
    )
    exchange = HealthStreams(own, {}, fake_keys.fake_verify, Counter())
    before = rss_mb(os.getpid())
    while (frames := pipe.recv()) is not None:
        message = codec.decode_message(*frames)
        assert isinstance(message, Delta)
        for delta in message.health:
            if delta.node == names[0]:
                own.report([*own.stream.cells(), *(entry.cell for entry in delta.cells)], 0)  # A report can have several parts.
            elif exchange.merge_delta(delta, registry, 0, delta.node) not in (MergeResult.TAKEN, MergeResult.OLD):
                raise AssertionError(f"the health of {delta.node} was rejected")
        del message, delta
    if any(len(exchange.streams[name].entries) != LUNS for name in names):
        raise AssertionError("some of the health is missing")
    health_mb = rss_mb(os.getpid()) - before
    cells = {name: {cell.id: cell for cell in stream.cells()} for name, stream in exchange.streams.items()}
    rows = diagnosed_rows(
        MULTIPATH_MAP,
        RowInputs(cells, dict.fromkeys(names, Freshness.FRESH)),
        dict.fromkeys(cells[names[0]], Expectation(frozenset(names))),
    )
    del cells
    texts = [msgspec.json.encode(row_json(row, lambda *_: 1)) for row in rows]
    assert len(texts) == LUNS
    pipe.send((health_mb, rss_mb(os.getpid()) - before))


def _health_messages(name: str, number: int) -> list[tuple[bytes, bytes]]:
    """Return a node's health as one or more encoded messages."""
    member = fake_keys.fake_member(name)
    own = OwnStream(name, member.actor, 1, partial(fake_keys.fake_sign, member.signing_key), 0)
    own.report(_cells(name, number), 0)
    return [codec.encode_message(Delta(health=(part,))) for part in split_delta(own.stream.delta(None, 0), own.stream.entries)]


def _cells(name: str, number: int) -> list[Cell]:
    """Return the cells of a node that reaches each LUN through two host ports with two target ports each. One group is optimized."""
    luns = {_wwid(lun): Lun(_wwid(lun), alias=f"lun-{lun:04}") for lun in range(LUNS)}
    view = PollInputs(
        node=name,
        now=0.0,
        wall=START_TIME + number,
        model=Model(settings=PathmeshDefaults(learn_window_seconds=0), luns=luns, empty=False),
        expected={wwid: ExpectedNodes(frozenset((name,)), "explicit") for wwid in luns},
        topology=Topology(tuple(_map(number, lun) for lun in range(LUNS))),
        sizes=dict.fromkeys(luns, 2**40),
    )
    cells = derive_map_cells(view, PollState(), {}).cells
    if len(cells) != LUNS or any(cell.state != "healthy" or len(cell.detail["path_list"]) != PATHS for cell in cells):
        raise AssertionError("the maps that were made up are not healthy")
    return cells


def _map(number: int, lun: int) -> Map:
    paths = [
        DaemonPath(
            dev=f"sd{lun}p{port}",
            dev_t=f"8:{lun}",
            dm_st="active",
            dev_st="running",
            chk_st="ready",
            pri=50 if port < PATHS // 2 else 10,
            host_wwpn=f"0x21000024ff{number:04x}{port % 2:02x}",
            target_wwpn=f"0x500a0982{lun % 16:02x}8d{port:02x}1f",
        )
        for port in range(PATHS)
    ]
    halves = (paths[: PATHS // 2], paths[PATHS // 2 :])
    groups = tuple(PathGroup(group=n, dm_st="active", paths=tuple(half)) for n, half in enumerate(halves, 1))
    return Map(
        uuid=_wwid(lun),
        name=f"lun-{lun:04}",
        sysfs=f"dm-{lun}",
        queueing="off",
        dm_st="active",
        vend="NETAPP",
        prod="LUN C-Mode",
        path_groups=groups,
    )


def _wwid(lun: int) -> str:
    return f"3600a0980383{lun * 0x9E3779B97F4A7C15 % 2**84:021x}"


# -- the digest -------------------------------------------------------------------------------------------------------


def digest_sizes(edits: Sequence[int]) -> list[int]:
    """Return the size in bytes of a full digest after each given number of edits, all by the same authors on the same keys."""
    members = [fake_keys.fake_member(f"n{number}") for number in range(1, AUTHORS + 1)]
    replica = Replica(fake_keys.SIMULATED_CLUSTER_ID, fake_keys.fake_verify, fake_keys.founding_log(members))
    sizes, written = [], 0
    for count in edits:
        for number in range(written + 1, count + 1):
            replica.commit(_edit(replica, members[number % AUTHORS], number))
            if number % COMPACT_EVERY == 0 and (collection := replica.plan_compaction(dict(replica.registers.clock))) is not None:
                replica.apply_compaction(collection)
        written = count
        sizes.append(_full_digest(replica, members[0], members[1]))
        log_progress(f"memory: {count:,} edits: {len(replica)} in the log, digest {sizes[-1]} bytes")
    return sizes


def _edit(replica: Replica, author: Member, number: int) -> SignedEdit:
    clock = dict(replica.registers.clock)
    edit = Edit(
        actor=author.actor,
        counter=clock.get(author.actor, 0) + 1,
        context=clock,
        lamport=replica.registers.lamport + 1,
        author=author.name,
        wall=START_TIME + number,
        changes=sorted_changes({f"wwid/{_wwid(number % EDITED_KEYS)}": {"alias": f"lun-{number}"}}),
    )
    body = encode_body(edit)
    return seal(edit, body, fake_keys.fake_sign(author.signing_key, body))


def _full_digest(replica: Replica, first: Member, second: Member) -> int:
    """Return the size of the longest full digest, including its header, that the first node sends when two nodes connect."""
    engines = {member.curve_key: (member, _engine(member, replica)) for member in (first, second)}
    sent: deque[tuple[str, EngineEffect]] = deque()
    for key, (_, engine) in engines.items():
        sent.extend((key, effect) for effect in engine.start(0))
    for key, other in ((first.curve_key, second.curve_key), (second.curve_key, first.curve_key)):
        sent.extend((key, effect) for effect in engines[key][1].handle(PeerUp(other), 0))
    longest = 0
    while sent:
        sender, effect = sent.popleft()
        if not isinstance(effect, Send):
            continue
        frames = codec.encode_message(effect.message, engines[sender][1].identity.session)
        if sender == first.curve_key and isinstance(effect.message, Digest) and effect.message.full:
            longest = max(longest, sum(map(len, frames)))
        for key in effect.keys:
            if key in engines:
                sent.extend((key, answer) for answer in engines[key][1].handle(MessageReceived(sender, *frames), 0))
    if not longest:
        raise AssertionError("no full digest was sent")
    return longest


def _engine(member: Member, replica: Replica) -> Engine:
    sign = partial(fake_keys.fake_sign, member.signing_key)
    return Engine(EngineIdentity(member.name, member.actor, 1, member.actor, sign, fake_keys.fake_verify), replica.copy(), {}, Random(1), 0)
