// The dialog that accepts a problem as intended, as `pathmesh accept` does. It first shows what will be silenced and what will remain.

import { write } from "../api.js";
import { fill, h, isolated } from "../dom.js";
import { t } from "../strings.js";
import { DEFAULT_DURATION, durationSelect, PERMANENT, reasonInput, selectedSeconds, sendAcceptance } from "../widgets/accept_form.js";
import { messageView } from "../widgets/command.js";
import { dialog } from "../widgets/dialog.js";

const PATH = "/v1/acceptances";

/** Ask for a reason and accept the problems. Return whether they were accepted. Throw a Problem if the agent refuses the dry run. */
export async function acceptProblems(ids) {
  const preview = h("div", { class: "accept-plan" });
  const reason = reasonInput({ required: true });
  const duration = durationSelect(PERMANENT);
  const durationField = h("label", { class: "field" }, t("multipath.accept-length"), duration);
  let plan = null;
  let lastRequest = 0;

  /** The duration is part of the plan, so the agent refuses a write whose duration has had no dry run. */
  async function loadPlan() {
    const request = (lastRequest += 1);
    const { body } = await write("POST", PATH, { body: { ids, expires_seconds: selectedSeconds(duration) }, dryRun: true });
    if (request !== lastRequest) return;
    plan = body;
    fill(preview, planView(plan));
  }

  await loadPlan();
  durationField.hidden = plan.silenced.some(({ kind }) => kind === "standby"); // a property of the array, which cannot expire
  if (!durationField.hidden && plan.silenced.some(({ revocable }) => !revocable)) {
    duration.value = DEFAULT_DURATION;
    await loadPlan();
  }
  // After a failure, the outdated plan remains. The write is then refused, and reports the error.
  duration.addEventListener("change", () => loadPlan().catch(() => {}));
  return Boolean(await dialog({
    title: t("accept.title"),
    content: [h("p", {}, t("accept.what")), preview, durationField, h("label", { class: "field" }, t("accept.reason"), reason)],
    action: t("accept.do"),
    cancel: t("shell.cancel"),
    collect: () => ({ ids, reason: reason.value, expires_seconds: selectedSeconds(duration), shown: plan.shown }),
    confirm: (body) => sendAcceptance(PATH, body, loadPlan, t("accept.changed")),
  }));
}

function planView({ silenced, remaining }) {
  const list = (title, items) => (items.length > 0 ? [h("h3", {}, title), h("ul", { lang: "en" }, items)] : []);
  const ends = [...new Set(silenced.map((item) => item.ends))];
  return [
    ...list(t("accept.silenced"), silenced.map(({ where, message, paths }) => h("li", {}, h("strong", {}, isolated(where)), where && ": ", isolated(message),
      paths.length > 0 && h("div", { class: "muted" }, isolated(paths.join(", ")))))),
    ...list(t("accept.remaining"), remaining.map(({ message }) => h("li", {}, messageView(message)))),
    ...ends.map((sentence) => h("p", { class: "muted", lang: "en" }, `${sentence}.`)),
  ];
}
