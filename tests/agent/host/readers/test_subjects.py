"""The cells of the audit's facts."""

import asyncio
from types import SimpleNamespace

import pytest

from agent.host.readers.runner import ReaderRunner
from agent.host.readers.source import AuditHost, Source
from agent.host.readers.subjects import REREADING, STILL_READING, SubjectReader, subject_readers
from apply.cells.audit.facts import read_facts
from apply.cells.audit.files import FileFacts
from apply.cells.audit.layers import LayerFacts
from apply.volumes.inventory.device_cache import DeviceCache, SharedDevices
from apply.volumes.inventory.reader import Inventory
from scripts.golden.host.audit import FILE_FACTS
from store.errors import UnavailableError
from tests.support.waiting import until

pytestmark = pytest.mark.anyio


def subject_of(read, on_change=lambda: None):
    return SubjectReader(Source(FileFacts, lambda _: SimpleNamespace(read=read)), AuditHost("n1", *[None] * 5), on_change)


async def test_facts_are_sent_only_when_they_change_and_survive_a_reader_that_hangs():
    answers, sent = asyncio.Queue(), []
    subject = subject_of(lambda _: answers.get(), lambda: sent.append(read_facts(subject.cell, FileFacts)))
    readers = ReaderRunner([subject.job])
    for _ in range(2):
        answers.put_nowait(FILE_FACTS)
        await readers.refresh(10)
    await readers.refresh(0)
    assert sent == [(FILE_FACTS, ""), (FILE_FACTS, "reading the facts takes too long")]
    answers.put_nowait(FILE_FACTS)
    await until("the late result is sent", lambda: sent[2:] == [(FILE_FACTS, "")])


async def test_a_reading_that_began_before_an_apply_stays_out_of_date():
    answers, calls = asyncio.Queue(), []
    subject = subject_of(lambda requested: calls.append(requested) or answers.get())
    reading = asyncio.create_task(subject.job.read(False))
    await until("the reading has begun", lambda: calls)
    subject.on_applied()
    for _ in range(2):
        answers.put_nowait(FILE_FACTS)
    await reading
    assert read_facts(subject.cell, FileFacts) == (FILE_FACTS, REREADING)
    await subject.job.read(False)
    assert read_facts(subject.cell, FileFacts) == (FILE_FACTS, "")


async def test_a_reading_that_began_before_a_request_does_not_end_its_timeout():
    answers, calls = asyncio.Queue(), []
    subject = subject_of(lambda requested: calls.append(requested) or answers.get())
    readers = ReaderRunner([subject.job])
    for _ in range(2):
        await readers.refresh(0)
    answers.put_nowait(FileFacts())
    await until("the second request is served", lambda: calls == [True, True])
    assert read_facts(subject.cell, FileFacts).error in STILL_READING
    answers.put_nowait(FILE_FACTS)
    await until("its result is sent", lambda: read_facts(subject.cell, FileFacts) == (FILE_FACTS, ""))


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        (PermissionError(13, "Permission denied", "/etc/fstab"), "cannot read /etc/fstab: Permission denied"),
        (UnavailableError("multipathd is down", code="multipathd-down"), "multipathd is down"),
        (ValueError("hunter2"), "internal error: ValueError"),
    ],
)
async def test_a_failure_is_reported_in_the_cell(error, reason):
    async def read(requested):
        raise error

    subject = subject_of(read)
    await ReaderRunner([subject.job]).refresh()
    assert read_facts(subject.cell, FileFacts) == (None, reason)


async def test_a_reader_shares_the_reading_of_another_subject_but_not_facts_that_have_failed():
    answers, used = [FILE_FACTS, PermissionError(13, "denied"), PermissionError(13, "denied")], []

    async def read_files(requested):
        await asyncio.sleep(0)
        if isinstance(answer := answers.pop(0), Exception):
            raise answer
        return answer

    def dependent_reader(host):
        async def read(requested):
            used.append(await host.facts_of(FileFacts, fresh=requested))
            return LayerFacts()

        return SimpleNamespace(read=read)

    sources = [Source(FileFacts, lambda _: SimpleNamespace(read=read_files)), Source(LayerFacts, dependent_reader)]
    files, layers = subject_readers(sources, AuditHost("n1", *[None] * 5), lambda: None)
    readers = ReaderRunner([files.job, layers.job])
    await readers.refresh(10)
    await layers.job.read(False)
    assert (used, len(answers)) == ([FILE_FACTS, FILE_FACTS], 2)
    await readers.refresh(10)
    assert len(used) == 2 and "denied" in read_facts(layers.cell, LayerFacts).error


async def test_a_reading_gets_no_device_from_an_earlier_one(tmp_path):
    devices = SharedDevices(DeviceCache(tmp_path, 300.0))
    name_file = tmp_path / "sys/block/dm-0/dm/name"
    name_file.parent.mkdir(parents=True)
    (tmp_path / "sys/block/dm-0/dev").write_text("253:0")
    names = []

    async def read(requested):
        names.append(Inventory(tmp_path, devices).device("dm-0").name)
        name_file.write_text("changed meanwhile")
        names.append(Inventory(tmp_path, devices).device("dm-0").name)
        return FILE_FACTS

    host = AuditHost("n1", *[None] * 5, devices=devices)
    subject = SubjectReader(Source(FileFacts, lambda _: SimpleNamespace(read=read)), host, lambda: None)
    for name in ("old", "new"):
        name_file.write_text(name)
        await subject.job.read(False)
    assert names == ["old", "old", "new", "new"]
