// The dialog that accepts a problem as intended, as `pathmesh accept` does. It first shows what will be silenced and what will remain.

import { write } from "../api.js";
import { fill, h, isolated } from "../dom.js";
import { t, tOr } from "../strings.js";
import { DEFAULT_DURATION, durationSelect, GoneNote, PERMANENT, reasonInput, selectedSeconds, sendAcceptance } from "../widgets/accept_form.js";
import { messageView } from "../widgets/command.js";
import { dialog } from "../widgets/dialog.js";

const PATH = "/v1/acceptances";

/** Ask for a reason and accept the problems. Return whether they were accepted. Throw a Problem if the agent refuses the dry run. */
export async function acceptProblems(ids) {
  const preview = h("div", { class: "accept-plan" });
  const reason = reasonInput({ required: true });
  const duration = durationSelect(PERMANENT);
  const durationField = h("label", { class: "field" }, t("multipath.accept-length"), duration);
  const gone = new GoneNote();
  const dryRun = async () => (await write("POST", PATH, { body: { ids, expires_seconds: selectedSeconds(duration) }, dryRun: true })).body;
  let plan = null;
  let lastRequest = 0;

  /** The duration is part of the plan, so the agent refuses a write whose duration has had no dry run. */
  async function loadPlan() {
    const request = (lastRequest += 1);
    const body = await dryRun();
    if (request !== lastRequest) return;
    plan = body;
    fill(preview, h("p", {}, t("accept.what")), planView(plan));
  }

  async function whyGone() {
    const message = t("accept.gone", { n: ids.length });
    try {
      const { silenced } = await dryRun();
      return silenced.length > 0 ? null : { message };
    } catch (error) {
      if (error.code !== "not-found") throw error;
      return { message, hint: error.hint, steps: error.steps };
    }
  }

  await loadPlan();
  durationField.hidden = plan.silenced.some(({ kind }) => kind === "standby"); // a property of the array, which cannot expire
  if (!durationField.hidden && plan.silenced.some(({ revocable }) => !revocable)) {
    duration.value = DEFAULT_DURATION;
    await loadPlan();
  }
  // After a failure, the outdated plan remains. The write is then refused, and reports the error.
  duration.addEventListener("change", () => loadPlan().catch(() => {}));
  gone.watch(preview, whyGone);
  return Boolean(await dialog({
    title: t("accept.title"),
    content: [preview, gone.element, durationField, h("label", { class: "field" }, t("accept.reason"), reason)],
    action: t("accept.do"),
    cancel: t("shell.cancel"),
    isReady: () => gone.canAccept,
    collect: () => ({ ids, reason: reason.value, expires_seconds: selectedSeconds(duration), shown: plan.shown }),
    confirm: (body) => sendAcceptance(PATH, body, loadPlan, t("accept.changed")),
  }));
}

function planView({ silenced, remaining }) {
  const list = (title, items) => (items.length > 0 ? [h("h3", {}, title), h("ul", { lang: "en" }, items)] : []);
  const onePerEnding = new Map(silenced.map((item) => [item.ends, item]));
  return [
    ...list(t("accept.silenced"), silenced.map(({ where, message, paths }) => h("li", {}, h("strong", {}, isolated(where)), where && ": ", isolated(message),
      paths.length > 0 && h("div", { class: "muted" }, isolated(paths.join(", ")))))),
    ...list(t("accept.uncovered"), remaining.filter(({ uncovered }) => uncovered).map(remainingItem)),
    ...list(t("accept.remaining"), remaining.filter(({ uncovered }) => !uncovered).map(remainingItem)),
    ...[...onePerEnding.values()].map(endingView),
  ];
}

/** Two warnings can describe the same cabling. Their IDs show that each is reported, and must be accepted, on its own. */
function remainingItem({ id, problem, message }) {
  const shownId = problem ?? id;
  return h("li", {}, shownId && [h("code", { class: "problem-id" }, shownId), " "], messageView(message));
}

function endingView({ ends, ends_keys: keys = [] }) {
  const sentences = keys.map((key) => tOr(`accept.ends.${key}`, null));
  const isTranslated = sentences.length > 0 && !sentences.includes(null);
  return isTranslated ? h("p", { class: "muted" }, sentences.join(" ")) : h("p", { class: "muted", lang: "en" }, `${ends}.`);
}
