"""A run of mutants: preparing the hosts, and playing the missing rounds in several guests at a time."""

import itertools
import os
import tempfile
import time
from collections.abc import Collection
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from pathlib import Path

from scripts.hostlab.booting import disk
from scripts.hostlab.errors import LabError
from scripts.hostlab.image import Say
from scripts.hostlab.mutation import disks, prepared, rounds
from scripts.hostlab.mutation.disks import Manager
from scripts.hostlab.mutation.lab import MutantLab, populate_share, running
from scripts.hostlab.mutation.results import Audit, Missing, Reboot, Results
from scripts.hostlab.mutation.rounds import Round
from scripts.hostlab.mutation.scoring import Score
from scripts.hostlab.mutation.setups import HOSTS


def run_mutants(
    seed: int, count: int, directory: Path, say: Say, *, guests: int = 2, again: Collection[int | Manager] | None = None
) -> list[Score]:
    """Return the scores of the unchanged setups and of `count` mutants. Only the rounds that `directory` lacks are played.

    The audits that other code has made are repeated for the mutants and unchanged hosts in `again`, or for all if it is empty.
    Raises LabError, after all other rounds, if one could not be played.
    """
    if reason := disks.why_not():
        raise LabError(reason)
    cores = itertools.cycle(sorted(os.sched_getaffinity(0)))
    with tempfile.TemporaryDirectory(prefix="pathmesh-mutants-") as temporary:
        work, code = Path(temporary), disk.source_digest()
        populate_share(work / "share")
        # A guest uses a core of the thread that starts it.
        pool = ThreadPoolExecutor(guests, initializer=lambda: os.sched_setaffinity(0, {next(cores)}))
        try:
            preparing = {manager: pool.submit(prepared.prepare, manager, work / manager, work / "share") for manager in HOSTS}
            player = _Player(Results(directory) if again is None else Results(directory, code, again), pool, work, code, say)
            player.start([Round(manager) for manager in HOSTS if prepared.directory_of(manager).is_dir()])
            wait(preparing.values())
            planned = rounds.plan(seed, count, {manager: future.result() for manager, future in preparing.items()})
            return player.play_all(planned)
        finally:
            pool.shutdown(cancel_futures=True)


def review_run(seed: int, count: int, directory: Path) -> list[Score | Missing]:
    """Return the recorded scores of a run and the rounds that it lacks, without starting a guest. Raises LabError."""
    results, stored = Results(directory), {manager: prepared.stored_steps(manager) for manager in HOSTS}
    return [item for each in rounds.plan(seed, count, stored) for item in results.review(each)]


def set_up(lab: MutantLab, of: Round) -> None:
    """Bring a host that has just booted into the state in which the round audits it."""
    lab.build_late(of.setups)
    for mutant in of.mutants:
        lab.apply(mutant.change, mutant.setup)


def find_mutant(seed: int, number: int, work: Path, share: Path) -> Round:
    """Return a round with only this mutant of a run."""
    stored = {manager: prepared.prepare(manager, work / manager, share) for manager in Manager}
    last = rounds.plan(seed, number, stored)[-1]
    return Round(last.manager, last.mutants[-1:])


class _Player:
    def __init__(self, results: Results, pool: ThreadPoolExecutor, work: Path, code: str, say: Say) -> None:
        self._results = results
        self._pool = pool
        self._work = work
        self._code = code
        self._say = say
        self._started: dict[Missing, Future[None]] = {}

    def start(self, planned: list[Round]) -> list[Score | Missing]:
        reviewed = [item for each in planned for item in self._results.review(each)]
        for item in reviewed:
            if isinstance(item, Missing) and item not in self._started:
                self._started[item] = self._pool.submit(self._play, item)
        return reviewed

    def play_all(self, planned: list[Round]) -> list[Score]:
        while True:
            finished = {future for future in self._started.values() if future.done()}
            reviewed = self.start(planned)
            unfinished = set(self._started.values()) - finished
            if not unfinished:
                break
            wait(unfinished, return_when=FIRST_COMPLETED)
        if failed := [item.round.name for item in reviewed if isinstance(item, Missing)]:
            raise LabError(f"these rounds could not be played: {', '.join(failed)}", "run the command again to repeat them")
        return [item for item in reviewed if isinstance(item, Score)]

    def _play(self, missing: Missing) -> None:
        of, began = missing.round, time.monotonic()
        directory = Path(tempfile.mkdtemp(dir=self._work))
        try:
            with running(directory, self._work / "share", HOSTS[of.manager], prepared.directory_of(of.manager)) as lab:
                set_up(lab, of)
                self._results.save(of, Audit(self._code, *lab.audit()))
                if missing.needs_reboot:
                    cancelled = lab.reboot()
                    self._results.save(of, Reboot(lab.probe(of.setups), tuple(cancelled), lab.journal()))
        except Exception as error:  # One broken round must not cost the guest time of the others.
            self._say(f"{of.name}: {type(error).__name__}: {error}")
        else:
            self._say(f"{of.name}: {'rebooted' if missing.needs_reboot else 'audited'} in {time.monotonic() - began:.0f} s")
