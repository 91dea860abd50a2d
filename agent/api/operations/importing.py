"""The API operation that imports an existing configuration file."""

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
    """Import a file in any supported format. The response's `notes` explain how each line was handled.

    The file is merged into the configuration. Settings that it does not mention are kept.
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
        parsed = await read_aside(lambda text: read_file(kind, text, len(config.members)), text)
        node.writer.check_digests(Expected(config=digest))
        if isinstance(parsed, Sections):
            if not parsed.sections:
                raise NoSection("there is no section in it: nothing to take over", "")
            changes, merge_notes = merged(headers_by_wwid(parsed.sections, node.picture), config.document)
            notes: Sequence[Problem] = (*parsed.notes, *merge_notes, *parsed.staying(changes, config.document))
        else:
            changes, notes = await aside(parsed, config.document, hosts, models)
            if kind in (Kind.BINDINGS, Kind.WWIDS) and notes and not changes:
                raise Refused([replace(note, severity=Severity.ERROR) for note in notes])
        places = parsed.places if isinstance(parsed, Sections) else {}
        with placed(lambda: places_by_wwid(places, node.picture)):
            result = await node.writer.change(
                changes,
                Expected(config=digest, overrides=config.overrides_digest if OVERRIDES in changes else None),
                reason=reason_of(request),
                dry_run=flag(request, "dry_run"),
                known=isinstance(parsed, Sections),
            )
    changed = await aside(lambda: [*_changed(before, models(result.after, config.order), hosts)])
    notes = (*notes, *changed)
    details = {"format": kind.code, "format_words": kind.words, "notes": [problem_json(note) for note in notes]}
    return json_response(result.json() | details, etag(result.digest))


def _changed(before: Model, after: Model, hosts: Hosts) -> Iterator[Problem]:
    """Yield a note for each LUN whose effective settings change, as far as this node knows."""
    listed, more = named(effects(before, after, hosts))
    for effect in listed:
        yield Problem("import-changes", WWID_PREFIX + effect.wwid, str(effect), severity=Severity.INFO)
    if more:
        yield Problem("import-changes", "", f"and {more} more LUNs", severity=Severity.INFO)


def _of_no_kind(text: str) -> NoSection:
    """Return the error for a text that is not in any supported format."""
    if not any(line.strip() and not line.lstrip().startswith("#") for line in text.splitlines()):
        return NoSection("there is nothing in it, or only comments: nothing to take over", "")
    formats = ", ".join(kind.words for kind in Kind)
    return NoSection("neither a multipath.conf nor a SectionConfig file, nor any other that is known here", f"known are {formats}")


@contextmanager
def _told_as(kind: Kind) -> Iterator[None]:
    """Add the detected file format to the hint of any UsageError raised inside the block."""
    try:
        yield
    except UsageError as error:
        error.hint = "; ".join(filter(None, [error.hint, f"the file was read as {kind.words}"]))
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
