"""The query parameters and the response that all writes to the configuration share: dry run, preview and trial."""

from starlette.requests import Request

from agent.api.requests import query_flag, query_int
from agent.api.routes import ParameterKind, QueryParam
from agent.edits.draft_preview import affected_guests, prepare_preview
from agent.edits.trial_writes import TrialRequest
from agent.edits.write_result import WriteResult
from agent.features.trials.scope import unequal_option
from agent.features.trials.watch import TrialWatch, prepare_watch
from agent.node import Node
from agent.reports.used_names import add_name_warnings
from agent.responses.writes import PreviewJson, WriteJson
from apply.config.checker_changes import changes_checker
from store.codes.entry import Severity
from store.codes.finding import Finding, finding_at
from store.document import Document, in_document
from store.errors import UsageError, abbreviate_list
from store.replica.feature_level import TRIALS_LEVEL
from store.threads import run_in_worker

TRIAL_QUERY = (QueryParam("canary", ParameterKind.LIST), QueryParam("soak", ParameterKind.NUMBER))
"""The nodes that try a change first, separated by commas, and the seconds for which they are watched."""
DEFAULT_SOAK_SECONDS, MAX_SOAK_SECONDS = 120, 86_400


class ConfigWrite:
    """One request to change the configuration or the overrides. Pass `dry_run` and `trial` to the writer."""

    def __init__(self, node: Node, request: Request) -> None:
        """Read the query. Raises UsageError `malformed` if the client may not intend to write to all nodes."""
        self._node = node
        self.dry_run = query_flag(request, "dry_run")
        self._preview = query_flag(request, "preview")
        if self._preview and not self.dry_run:
            raise UsageError("a preview is available only in a dry run", code="malformed", hint="Add dry_run=true")
        self.trial: TrialRequest | None = None
        self._watch: TrialWatch | None = None
        if "canary" in request.query_params:
            canaries = sorted(set(request.query_params["canary"].split(",")))
            self.trial = TrialRequest(canaries, query_int(request, "soak", DEFAULT_SOAK_SECONDS, MAX_SOAK_SECONDS), self._check_trial)
        elif "soak" in request.query_params:
            raise UsageError("soak requires canary", code="malformed")

    async def json(self, result: WriteResult) -> WriteJson:
        """Return the body of the response. Call this as soon as the write has returned."""
        view, body = self._node.view, result.json()
        if self.trial is not None and self._watch is not None:
            if result.edit is not None:
                self._watch.remember(result.edit)
            body["trial"] = {
                "id": body["edit"],
                "canaries": list(self.trial.canaries),
                "held": sorted(view.config.members.difference(self.trial.canaries)),
                "soak_seconds": self.trial.soak,
                "notes": list(self._watch.coverage.notes_before(self.trial.soak)),
            }
        elif self._node.runner.engine.replica.hold is not None and any(map(in_document, result.changed)):
            body["warnings"].append(self._hold_warning(result.after).problem_json())
        elif self.dry_run and self._should_try_first(result):
            message = "a path checker that the array rejects fails every path, on all nodes at once"
            hint = "First try the change in a trial on one node"
            body["warnings"].append(finding_at("checker-changes", "", message, hint=hint, severity=Severity.INFO).problem_json())
        await add_name_warnings(self._node, result, body)
        if self.dry_run:
            await view.prepare_diagnosis()
            if affects := affected_guests(view, result.after, result.changed):
                body["affects"] = affects
        if self.dry_run and (self._preview or self.trial is not None):
            body["preview"] = await self._files(result.after)
        return body

    def _should_try_first(self, result: WriteResult) -> bool:
        """Return whether a write that has not happened yet changes the path checker, and the cluster could try it on one node."""
        view = self._node.view
        before = view.config.document
        if not any(changes_checker(key, before.get(key), result.after.get(key)) for key in result.changed):
            return False
        managing = [node for node in view.config.members if not view.node_facts(node).monitor_only]
        return len(managing) > 1 and view.config.level >= TRIALS_LEVEL and unequal_option(before, result.after) is None

    def _hold_warning(self, after: Document) -> Finding:
        config = self._node.view.config
        held = abbreviate_list(sorted(filter(config.is_held, config.members)), 5)
        message = "a trial is open, so this change reaches {held} only when the trial ends"
        hint = "See `pathmesh config rollout`"
        if unequal := unequal_option(config.held.document, after):
            key, option, reason = unequal
            message += "; until then, {setting} in {place} differs between the nodes, but {reason}"
            hint = f"Keep the previous {option} until the trial has ended. {hint}"
            return finding_at("held-by-trial", "", message, "", hint, Severity.WARNING, held=held, setting=option, place=key, reason=reason)
        return finding_at("held-by-trial", "", message, hint=hint, severity=Severity.WARNING, held=held)

    def _check_trial(self, before: Document, after: Document) -> None:
        assert self.trial is not None
        self._watch = prepare_watch(self._node.problems, self._node.host, self.trial.canaries, before, after)

    async def _files(self, after: Document) -> PreviewJson:
        preview = await run_in_worker(prepare_preview(self._node.view, after))
        if self.trial is not None:
            for group in preview["nodes"]:
                group["nodes"] = [name for name in group["nodes"] if name in self.trial.canaries]
            preview["nodes"] = [group for group in preview["nodes"] if group["nodes"]]
        return preview
