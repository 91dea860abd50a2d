"""The operation that takes over a configuration file from elsewhere."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from starlette.requests import Request
from starlette.responses import Response

from agent.api.requests import body_undecided, digest_of, etag, flag, json_response, reason_of
from agent.api.routes import DRY_REASON, Access, Operation
from agent.edits.empty_input_check import NoSection
from agent.edits.error_positions import placed
from agent.edits.lun_references import headers_by_wwid, places_by_wwid
from agent.edits.worker_thread import aside, read_aside
from agent.edits.writer import Expected, Refused, problem_json
from agent.node import Node
from apply.config.effective_changes import effects, named
from apply.config.host_facts import Hosts
from apply.config.importing.detect_format import Kind, kind_of, read_file
from apply.config.importing.own_format import Sections, merged
from apply.config.importing.size_limits import check_size
from apply.config.model import Model
from apply.options.problems import Problem
from store.codes.entry import Severity
from store.document import OVERRIDES, WWID_PREFIX
from store.errors import UsageError


async def post_import(node: Node, request: Request) -> Response:
    """Write what a file says, whatever of the known kinds it is; `notes` of the answer tell what it made of each line.

    Everything is brought into the configuration: what the file does not speak of stays.
    """
    digest = digest_of(request)
    text = await body_undecided(request)
    await read_aside(check_size, text)
    kind = await read_aside(kind_of, text)
    if kind is None:
        raise _of_no_kind(text)
    config, hosts, models = node.picture.config, node.writer.hosts.at_present(), node.picture.models
    before = config.model
    with _told_as(kind):
        found = await read_aside(lambda text: read_file(kind, text, len(config.members)), text)
        node.writer.check_digests(Expected(config=digest))
        if isinstance(found, Sections):
            if not found.sections:
                raise NoSection("there is no section in it: nothing to take over", "")
            changes, kept = merged(headers_by_wwid(found.sections, node.picture), config.document)
            notes: Sequence[Problem] = (*found.notes, *kept, *found.staying(changes, config.document))
        else:
            changes, notes = await aside(found, config.document, hosts, models)
            if kind in (Kind.BINDINGS, Kind.WWIDS) and notes and not changes:
                raise Refused([replace(note, severity=Severity.ERROR) for note in notes])
        places = found.places if isinstance(found, Sections) else {}
        with placed(lambda: places_by_wwid(places, node.picture)):
            written = await node.writer.change(
                changes,
                Expected(config=digest, overrides=config.overrides_digest if OVERRIDES in changes else None),
                reason=reason_of(request),
                dry_run=flag(request, "dry_run"),
                known=isinstance(found, Sections),
            )
    changed = await aside(lambda: [*_changed(before, models(written.after, config.order), hosts)])
    notes = (*notes, *changed)
    told = {"format": kind.code, "format_words": kind.words, "notes": [problem_json(note) for note in notes]}
    return json_response(written.json() | told, etag(written.digest))


def _changed(before: Model, after: Model, hosts: Hosts) -> Iterator[Problem]:
    """The LUNs for which something else holds than before, as far as this node knows."""
    found, more = named(effects(before, after, hosts))
    for effect in found:
        yield Problem("import-changes", WWID_PREFIX + effect.wwid, str(effect), severity=Severity.INFO)
    if more:
        yield Problem("import-changes", "", f"and {more} more LUNs", severity=Severity.INFO)


def _of_no_kind(text: str) -> NoSection:
    """The refusal of a text that is no file of a known kind."""
    if not any(line.strip() and not line.lstrip().startswith("#") for line in text.splitlines()):
        return NoSection("there is nothing in it, or only comments: nothing to take over", "")
    known = ", ".join(kind.words for kind in Kind)
    return NoSection("neither a multipath.conf nor a SectionConfig file, nor any other that is known here", f"known are {known}")


@contextmanager
def _told_as(kind: Kind) -> Iterator[None]:
    """Say of a file that is refused what it was taken for."""
    try:
        yield
    except UsageError as fault:
        fault.hint = "; ".join(filter(None, [fault.hint, f"the file was read as {kind.words}"]))
        raise


OPERATIONS = (
    Operation(
        "POST",
        "/v1/config/import",
        post_import,
        "Take over a configuration file from elsewhere, which is known by its content (plain text)",
        Access.WRITE,
        text=True,
        digest=True,
        query=DRY_REASON,
    ),
)
