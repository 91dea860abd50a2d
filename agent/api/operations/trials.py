"""API operations that show, continue and abort a trial."""

import msgspec
from starlette.requests import Request

from agent.api.requests import JsonResponse, ReasonText, body_as, json_response, query_flag
from agent.api.routes import DRY_RUN, WRITE, Operation
from agent.cluster.view.queries.trials import trials_json
from agent.features.trials.watch import trial_recovery, trial_verdict
from agent.node import Node
from agent.responses.trials import TrialRecoveryJson, TrialsJson, TrialVerdictJson
from agent.responses.writes import WriteJson
from apply.config.login_portals import check_leftover_sessions
from store.threads import run_in_worker


class EndTrialBody(msgspec.Struct, forbid_unknown_fields=True):
    """A request to continue or abort a trial."""

    reason: ReasonText = ""


async def get_trials(node: Node, _: Request) -> JsonResponse[TrialsJson]:
    return json_response({"trials": trials_json(node.view.config)})


async def get_trial(node: Node, request: Request) -> JsonResponse[TrialVerdictJson]:
    return json_response(await trial_verdict(node.problems, node.host, node.history.resolve(request.path_params["edit"])))


async def get_trial_recovery(node: Node, request: Request) -> JsonResponse[TrialRecoveryJson]:
    return json_response(await trial_recovery(node.view, node.history.resolve(request.path_params["edit"])))


async def post_continue(node: Node, request: Request) -> JsonResponse[WriteJson]:
    return await _end(node, request, abort=False)


async def post_abort(node: Node, request: Request) -> JsonResponse[WriteJson]:
    return await _end(node, request, abort=True)


async def _end(node: Node, request: Request, *, abort: bool) -> JsonResponse[WriteJson]:
    body = await body_as(request, EndTrialBody)
    edit = node.history.resolve(request.path_params["edit"])
    config = node.view.config
    result = await node.writer.end_trial(edit, abort=abort, reason=body.reason, dry_run=query_flag(request, "dry_run"))
    response = result.json()
    if result.changed and config.hold is not None:
        canaries = {name for trial in config.hold.trials for name in trial.canaries}
        reverted = await run_in_worker(node.view.model_cache, result.after, config.order)
        response["warnings"] += [problem.problem_json() for problem in check_leftover_sessions(config.model, reverted, canaries)]
    return json_response(response)


OPERATIONS = (
    Operation("GET", "/v1/trials", get_trials, "The open trials, which writes start with `canary=NODE,NODE`"),
    Operation("GET", "/v1/trials/{edit}", get_trial, "The verdict on an open trial; poll it to advance the soak"),
    Operation("GET", "/v1/trials/{edit}/recovery", get_trial_recovery, "Whether the canaries have recovered after an abort"),
    Operation("POST", "/v1/trials/{edit}/continue", post_continue, "Let all nodes apply a trial", WRITE, EndTrialBody, query=DRY_RUN),
    Operation("POST", "/v1/trials/{edit}/abort", post_abort, "Revert a trial and end its hold", WRITE, EndTrialBody, query=DRY_RUN),
)
