// The texts and the visual style of incidents and of unobserved periods.

import { formatAge, formatTime, t, tOr } from "../strings.js";

/** Return the state whose shape and colour an incident uses. An error stays red during a maintenance. */
export function incidentStyle({ severity, planned }) {
  if (severity === "error") return "failed";
  return planned ? "pending" : "degraded";
}

/** Return the time for which the subject or the selection was down. */
export function durationText({ down_seconds: seconds, end, partly_observed: partly, estimated }) {
  const accuracy = (estimated && "incidents.about") || (partly && "incidents.at-least");
  const duration = accuracy ? t(accuracy, { duration: formatAge(seconds) }) : seconds ? formatAge(seconds) : "<1 s";
  return end === null ? t("incidents.ongoing", { duration }) : duration;
}

export function unobservedText({ start, end, reason, message, nodes = [] }) {
  const names = { nodes: nodes.join(", ") };
  const key = `incidents.reason.${reason}`;
  const why = nodes.length > 0 ? t(reason === "no-multipathd" ? key : "incidents.reason.node-unreachable", names) : tOr(key, message);
  const values = { start: formatTime(start), end: formatTime(end), why };
  if (start === null) return t(end === null ? "incidents.unobserved.always" : "incidents.unobserved.before", values);
  return t(end === null ? "incidents.unobserved.since" : "incidents.unobserved.between", values);
}
