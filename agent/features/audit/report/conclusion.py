"""The verdict of a finished report as a sentence."""

from agent.responses.audit import AuditCheckJson, AuditResultsJson, PhraseJson

CONCLUSIONS: dict[str, str | dict[str, str]] = {
    "findings": {"one": "{n} finding needs attention.", "other": "{n} findings need attention."},
    "reboot-incomplete": "The reboot could not be checked completely.",
    "nothing-to-check": "Nothing to check. No LUN, multipath map or iSCSI session was found.",
    "reboot-in-doubt": {
        "one": "The reboot is in doubt: {n} check could not be completed.",
        "other": "The reboot is in doubt: {n} checks could not be completed.",
    },
    "incomplete": {
        "one": "No warnings, but {n} check could not be completed.",
        "other": "No warnings, but {n} checks could not be completed.",
    },
    "no-map": "No warnings. There is no multipath map, so the checks of maps do not apply.",
    "accepted": {"one": "No open warnings, and {n} accepted finding.", "other": "No open warnings, and {n} accepted findings."},
    "no-warnings": "No warnings.",
    "passed": "Passed.",
}


def conclusion(report: AuditResultsJson) -> PhraseJson:
    """Return the sentence. A fold counts as one finding, and so does a problem of the status with the warnings that repeat it."""
    warnings = [warning for check in report["checks"] for warning in check["warnings"]]
    repeated = {name for warning in warnings if not warning["accepted"] for name in warning["problems"]}
    count = sum(problem["id"] in repeated for problem in report.get("problems", ()))
    count += sum(not (warning["accepted"] or warning["problems"] or warning.get("is_repeat")) for warning in warnings)
    if count:
        return _phrase("findings", count)
    if "strict" in report and report["strict"]["not_checked"]:
        return _phrase("reboot-incomplete")
    if report["verdict"] == "nothing-to-check":
        return _phrase("nothing-to-check")
    if unchecked := sum(map(_is_incomplete, report["checks"])):
        # A doubt can be grave, such as an entry of fstab that may stop the boot, so the verdict must not begin with a reassurance.
        return _phrase("reboot-in-doubt" if report["answers"]["reboot"]["doubts"] else "incomplete", unchecked)
    if not report["examined"]["maps"]:
        return _phrase("no-map")
    # An acceptance may stand for a layer that was not checked.
    is_sound = report["answers"]["failover"]["answer"] == report["answers"]["reboot"]["answer"] == "yes"
    if is_sound and report["verdict"] == "passed" and not report["summary"]["accepted"]:
        return _phrase("passed")
    accepted = sum(bool(warning["accepted"]) and not warning.get("is_repeat") for warning in warnings)
    return _phrase("accepted" if accepted else "no-warnings", accepted)


def _is_incomplete(check: AuditCheckJson) -> bool:
    return check["status"] == "not-checked" and not all(gap.get("is_limit") for gap in check["not_checked"])


def _phrase(key: str, count: int = 0) -> PhraseJson:
    forms = CONCLUSIONS[key]
    if isinstance(forms, str):
        return {"key": key, "text": forms, "parameters": {}}
    return {"key": key, "text": forms["one" if count == 1 else "other"].format(n=count), "parameters": {"n": count}}
