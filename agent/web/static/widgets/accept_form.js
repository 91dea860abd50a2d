// The parts that the dialogs for accepting a problem and for accepting a LUN's paths share.

import { Problem, write } from "../api.js";
import { h } from "../dom.js";
import { t } from "../strings.js";
import { messageText } from "./command.js";

const HOUR = 3600;
/** The available durations, in seconds. */
const DURATIONS = { "1h": HOUR, "1d": 24 * HOUR, "7d": 7 * 24 * HOUR, open: null };
export const PERMANENT = "open";
/** The duration that is offered for paths. A permanent acceptance of paths cannot be revoked. */
export const DEFAULT_DURATION = "1d";
/** No event announces the end of a warning of the audit. */
const POLL_MS = 2000;
/** A dry run may need the whole audit, so wait at least this many times as long as the last one took. */
const PAUSE_FACTOR = 10;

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

/**
 * A note that replaces the preview while there is nothing to accept.
 *
 * It never updates the preview, because the user could then confirm an effect that they have not read.
 */
export class GoneNote {
  element = h("p", { role: "status", hidden: true });

  /** Whether the preview is shown. */
  get canAccept() {
    return this.element.hidden;
  }

  /** Call `whyGone()` until the open dialog closes. It resolves to `{message, hint, steps}`, or to null if the preview has its subject. */
  async watch(preview, whyGone) {
    let pauseMs = POLL_MS;
    for (;;) {
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
      if (!this.element.isConnected) return;
      if (document.hidden || this.#isSending()) continue;
      const startedAt = performance.now();
      try {
        const reason = await whyGone();
        if (!this.#isSending()) this.#show(preview, reason);
      } catch (error) {
        if (!(error instanceof Problem)) throw error; // the write reports any other refusal, and the banner a lost connection
      }
      pauseMs = Math.max(POLL_MS, PAUSE_FACTOR * (performance.now() - startedAt));
    }
  }

  /** The dialog's own write also ends the problem. */
  #isSending() {
    return this.element.closest("[aria-busy], [inert]") !== null;
  }

  #show(preview, reason) {
    preview.hidden = reason !== null;
    this.element.hidden = reason === null;
    messageText(this.element, reason?.message, reason?.hint, reason?.steps);
    this.element.dispatchEvent(new Event("change", { bubbles: true })); // the dialog checks again whether it can be confirmed
  }
}
