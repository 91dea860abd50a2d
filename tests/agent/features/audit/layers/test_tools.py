"""The audit asks a tool again only on request or after a change, and the last boot vouches only for unchanged files."""

import os
import time

import pytest

from apply.host.run_command import HostProgramRunner
from apply.volumes.boot import tools as tools_module
from apply.volumes.boot.last_boot import LastBoot
from apply.volumes.boot.tools import Tools, run_tool
from store.errors import UnavailableError


@pytest.mark.anyio
@pytest.mark.parametrize("fails", [False, True])
async def test_a_question_is_repeated_only_on_request_or_after_a_change(tmp_path, fails):
    tools, asked = Tools(tmp_path, HostProgramRunner()), []
    (tmp_path / "etc/tool.d").mkdir(parents=True)

    async def question(programs):
        asked.append(1)
        if fails:
            raise UnavailableError("no answer", code="program-failed")
        return "answer"

    async def read(state="a", requested=False):
        tools.begin(requested=requested)
        for _ in range(2):
            try:
                answer = await tools.ask("tool", question, files=["/etc/tool.d"], state=state)
            except UnavailableError as error:
                answer = error.message
            assert answer == ("no answer" if fails else "answer")
        return len(asked)

    assert [await read(), await read(), await read(requested=True), await read("b"), await read("b")] == [1, 1, 2, 3, 3]
    (tmp_path / "etc/tool.d/new").touch()
    assert [await read("b"), await read("b")] == [4, 4]


@pytest.mark.anyio
async def test_a_tool_that_hangs_or_is_killed_gives_no_answer_and_shows_no_output(monkeypatch):
    monkeypatch.setattr(tools_module, "ASK_SECONDS", 0.2)
    for script in ("echo $WORD; sleep 60", "echo $WORD >&2; kill -9 $$"):
        with pytest.raises(UnavailableError) as caught:
            await run_tool(HostProgramRunner(), "sh", "-c", script, environment={"WORD": "secret"})
        assert "secret" not in caught.value.message


def test_the_last_boot_vouches_only_for_unchanged_files(tmp_path):
    file = tmp_path / "etc/tool.d/a.conf"
    file.parent.mkdir(parents=True)
    file.touch()
    later, earlier = LastBoot(tmp_path, time.time() + 60, 30), LastBoot(tmp_path, time.time() - 60, 30)
    assert later.changed(["/etc/tool.d", "/etc/absent/file"]) == ""
    assert earlier.changed(["/etc/tool.d/a.conf"]) == "/etc/tool.d/a.conf"
    assert earlier.changed(["/etc/tool.d/removed.conf"]) == "/etc/tool.d"
    assert earlier.changed(["/etc/tool.d"], after=120) == ""
    assert [later.includes(uptime) for uptime in (None, 0, 29, 31)] == [False, False, True, False]

    assert earlier.was_edited(file) and not later.was_edited(file)
    os.utime(file, (0, time.time() - 30))  # as a package that was built after the boot, or as `cp -p`
    assert earlier.was_edited(file) and not earlier.was_edited(file.rename(tmp_path / "a.conf"))
