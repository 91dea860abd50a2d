// The parts that the dialogs for accepting a problem and for accepting a LUN's paths share.

import { write } from "../api.js";
import { h } from "../dom.js";
import { t } from "../strings.js";

const HOUR = 3600;
/** The available durations, in seconds. */
const DURATIONS = { "1h": HOUR, "1d": 24 * HOUR, "7d": 7 * 24 * HOUR, open: null };
export const PERMANENT = "open";
/** The duration that is offered for paths. A permanent acceptance of paths cannot be revoked. */
export const DEFAULT_DURATION = "1d";

/** Create the list of durations, with `choice` selected. */
export function durationSelect(choice) {
  const options = Object.keys(DURATIONS).map((name) => h("option", { value: name }, t(`multipath.accept-for.${name}`)));
  const select = h("select", { name: "length" }, options);
  select.value = choice;
  return select;
}

/** Return the seconds that are selected in a `durationSelect`, or null for a permanent acceptance. */
export const selectedSeconds = (select) => DURATIONS[select.value];

/** Create the input for the reason of an acceptance. */
export function reasonInput({ required }) {
  return h("input", { type: "text", maxlength: 4096, name: "reason", autocomplete: "off", required });
}

/**
 * Send an acceptance.
 *
 * The agent refuses it if the state has changed since the preview. In that case, call `loadPreview()` and throw `changedMessage`, so that
 * the dialog stays open and the user confirms the new preview.
 */
export async function sendAcceptance(path, body, loadPreview, changedMessage) {
  try {
    await write("POST", path, { body });
  } catch (error) {
    if (error.code !== "accept-changed") throw error;
    await loadPreview();
    throw new Error(changedMessage);
  }
}
