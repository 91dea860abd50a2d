// The dialog that accepts a problem as intended, as `pathmesh accept` does. It first shows what will be silenced and what will remain.

import { write } from "../api.js";
import { fill, h, isolated } from "../dom.js";
import { t } from "../strings.js";
import { withCommands } from "../widgets/command.js";
import { dialog } from "../widgets/dialog.js";

const PATH = "/v1/acceptances";
const HOUR = 3600;
/** The available durations, in seconds. Only an acceptance of paths can expire. */
const DURATIONS = { "1h": HOUR, "1d": 24 * HOUR, "7d": 7 * 24 * HOUR, open: null };
const DEFAULT_DURATION = "1d";

/** Return whether the agent's next step offers to accept the problem. It does so only for a problem that can be intended. */
export const canAccept = ({ hint }) => hint.includes("`pathmesh accept ");

/** Ask for a reason and accept the problem. Return whether it was accepted. Throw a Problem if the agent refuses the dry run. */
export async function acceptProblem(id) {
  const preview = h("div", { class: "accept-plan" });
  const reason = h("input", { type: "text", maxlength: 4096, name: "reason", autocomplete: "off", required: true });
  const duration = h("select", { name: "length" }, Object.keys(DURATIONS).map((choice) => h("option", { value: choice }, t(`multipath.accept-for.${choice}`))));
  const durationField = h("label", { class: "field" }, t("multipath.accept-length"), duration);
  let plan = null;
  let lastRequest = 0;

  /** The duration is part of the plan, so the agent refuses a write whose duration has had no dry run. */
  async function loadPlan() {
    const request = (lastRequest += 1);
    const { body } = await write("POST", PATH, { body: { ids: [id], expires_seconds: DURATIONS[duration.value] }, dryRun: true });
    if (request !== lastRequest) return;
    plan = body;
    fill(preview, planView(plan));
  }

  duration.value = "open";
  await loadPlan();
  durationField.hidden = plan.silenced.some(({ revocable }) => revocable);
  if (!durationField.hidden) {
    duration.value = DEFAULT_DURATION; // a permanent acceptance of paths cannot be revoked
    await loadPlan();
  }
  // After a failure, the outdated plan remains. The write is then refused, and reports the error.
  duration.addEventListener("change", () => loadPlan().catch(() => {}));
  return Boolean(await dialog({
    title: t("accept.title"),
    content: [h("p", {}, t("accept.what")), preview, durationField, h("label", { class: "field" }, t("accept.reason"), reason)],
    action: t("accept.do"),
    cancel: t("shell.cancel"),
    collect: () => ({ ids: [id], reason: reason.value, expires_seconds: DURATIONS[duration.value], shown: plan.shown }),
    confirm: async (body) => {
      try {
        await write("POST", PATH, { body });
      } catch (error) {
        if (error.code !== "accept-changed") throw error;
        await loadPlan();
        throw new Error(t("accept.changed"));
      }
    },
  }));
}

function planView({ silenced, remaining }) {
  const list = (title, items) => (items.length > 0 ? [h("h3", {}, title), h("ul", { lang: "en" }, items)] : []);
  const ends = [...new Set(silenced.map((item) => item.ends))];
  return [
    ...list(t("accept.silenced"), silenced.map(({ where, message, paths }) => h("li", {}, h("strong", {}, isolated(where)), where && ": ", isolated(message),
      paths.length > 0 && h("div", { class: "muted" }, isolated(paths.join(", ")))))),
    ...list(t("accept.remaining"), remaining.map(({ message }) => h("li", {}, withCommands(message)))),
    ...ends.map((sentence) => h("p", { class: "muted", lang: "en" }, `${sentence}.`)),
  ];
}
