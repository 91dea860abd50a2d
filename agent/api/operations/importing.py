"""The API operation that imports an existing configuration file."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from starlette.requests import Request

from agent.api.config_write import TRIAL_QUERY, ConfigWrite
from agent.api.requests import JsonResponse, body_text, etag_header, if_match_digest, json_response, request_reason
from agent.api.routes import DRY_RUN_REASON, WRITE, Operation
from agent.edits.empty_input_check import NoSection
from agent.edits.error_positions import with_line_numbers
from agent.edits.lun_references import headers_by_wwid, line_numbers_by_wwid
from agent.edits.write_errors import EditRejected
from agent.edits.writer import ExpectedDigests
from agent.node import Node
from agent.reports.own_node.unwatched_storages import unwatched_storages
from agent.responses.writes import ImportJson
from apply.config.effective_changes import LunSettingsChange, effective_changes, truncate_changes
from apply.config.host_facts import HostFacts
from apply.config.importing.bindings_wwids import nothing_to_import
from apply.config.importing.own_format import ImportedSections, merge_into_document
from apply.config.importing.read_file import FileFormat, check_size, detect_file_format, read_import_file
from apply.config.importing.table_columns import has_wwid_title
from apply.config.model import Model
from apply.syntax.queueing import queueing_loss
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.document import OVERRIDES, WWID_PREFIX
from store.errors import UsageError, abbreviate_list, append_hint
from store.text_decoding import decode_text
from store.threads import parse_in_worker, run_in_worker


async def post_import(node: Node, request: Request) -> JsonResponse[ImportJson]:
    """Import a file in any supported format. The response's `notes` explain how each line was handled.

    The file is merged into the configuration. Settings that it does not mention are kept.
    """
    digest, write = if_match_digest(request), ConfigWrite(node, request)
    text = await body_text(request, decode_text)
    await parse_in_worker(check_size, text)
    kind = await parse_in_worker(detect_file_format, text)
    if kind is None:
        raise _unknown_format_error(text)
    config, hosts, models = node.view.config, node.writer.hosts.snapshot(), node.view.model_cache
    before = config.model
    with _with_format_hint(kind):
        parsed = await parse_in_worker(lambda text: read_import_file(kind, text, len(config.members), config.level), text)
        node.writer.check_digests(ExpectedDigests(config=digest))
        if isinstance(parsed, ImportedSections):
            if not parsed.sections:
                raise NoSection("the file contains no section to import", "")
            changes, merge_notes = merge_into_document(headers_by_wwid(parsed.sections, node.view), config.document)
            notes: Sequence[Finding] = (*parsed.notes, *merge_notes, *parsed.unmentioned_notes(changes, config.document))
        else:
            changes, notes = await run_in_worker(parsed, config.document, hosts, models)
            if kind in (FileFormat.BINDINGS, FileFormat.WWIDS) and notes and not changes:
                raise EditRejected(nothing_to_import(notes))
        places = parsed.positions if isinstance(parsed, ImportedSections) else {}
        with with_line_numbers(lambda: line_numbers_by_wwid(places, node.view)):
            result = await node.writer.change(
                changes,
                ExpectedDigests(config=digest, overrides=config.overrides_digest if OVERRIDES in changes else None),
                reason=request_reason(request),
                dry_run=write.dry_run,
                trial=write.trial,
                stored=isinstance(parsed, ImportedSections),
            )
    written = await write.json(result)
    changed = await run_in_worker(lambda: [*_effect_notes(before, models(result.after, config.order), hosts)])
    notes = (*notes, *changed)
    if not write.dry_run:  # the file itself may add storages and LUNs
        notes = (*notes, *unwatched_storages(node.view))
    body: ImportJson = {
        **written,
        "format": kind.code,
        "format_words": kind.description,
        "notes": [note.problem_json() for note in notes],
    }
    return json_response(body, etag_header(result.digest))


def _effect_notes(before: Model, after: Model, hosts: HostFacts) -> Iterator[Finding]:
    """Yield a note for each LUN whose effective settings change, as far as this node knows."""
    effects = list(effective_changes(before, after, hosts))
    listed, more = truncate_changes(iter(effects))
    for effect in listed:
        yield finding_at("import-changes", WWID_PREFIX + effect.wwid, str(effect), severity=Severity.INFO)
    if more:
        yield finding_at("import-changes", "", "and {count} more LUNs", severity=Severity.INFO, count=more)
    yield from _queueing_warnings(effects)


def _queueing_warnings(effects: Sequence[LunSettingsChange]) -> Iterator[Finding]:
    """Yield one warning for all LUNs that lose their queueing in the same way."""
    luns_by_loss: dict[str, list[str]] = {}
    for effect in effects:
        for setting in effect.settings:
            if setting.option == "no-path-retry" and (loss := queueing_loss(setting.now or "", setting.then)):
                luns_by_loss.setdefault(loss, []).append(effect.alias or effect.wwid)
    for loss, luns in luns_by_loss.items():
        message = "the import {effect} for {luns}, so an outage of all paths can cause I/O errors"
        hint = "Check the value of no_path_retry in the file"
        yield finding_at("import-changes", "", message, hint=hint, severity=Severity.WARNING, effect=loss, luns=abbreviate_list(luns, 5))


def _unknown_format_error(text: str) -> NoSection:
    """Return the error for a text that is not in any supported format."""
    if not any(line.strip() and not line.lstrip().startswith("#") for line in text.splitlines()):
        return NoSection("the file is empty or contains only comments", "")
    if has_wwid_title(text.lstrip().partition("\n")[0]):
        return NoSection("the file begins like a table of LUNs, but most or all of its rows have no WWID", "List one LUN per row")
    formats = ", ".join(kind.description for kind in FileFormat)
    return NoSection("the file format is not recognized", f"Use one of these formats: {formats}")


@contextmanager
def _with_format_hint(kind: FileFormat) -> Iterator[None]:
    """Add the detected file format to the hint of any UsageError raised inside the block."""
    try:
        yield
    except UsageError as error:
        error.hint = append_hint(error.hint, f"The file was read as {kind.description}")
        raise


OPERATIONS = (
    Operation(
        "POST",
        "/v1/config/import",
        post_import,
        "Import a configuration file (plain text); the format is detected automatically",
        WRITE,
        text=True,
        digest=True,
        query=DRY_RUN_REASON + TRIAL_QUERY,
    ),
)
