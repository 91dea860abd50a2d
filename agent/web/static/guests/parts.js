// The small pieces that the list of guests and a guest's page share.

import { h, isolated, stateIcon } from "../dom.js";
import { stateLabel } from "../multipath/cells.js";
import { t } from "../strings.js";

/** The states of a guest or a disk, the worst first. A state of a later version ranks like `unknown`. */
const STATES = ["failed", "missing", "partial", "degraded", "unknown", "pending", "unexpected", "healthy"];

export const stateRank = (state) => STATES.indexOf(STATES.includes(state) ? state : "unknown");

/** Create a state's icon with its text. */
export const stateView = (state, label = stateLabel(state)) => h("span", { class: "state", "data-state": state }, stateIcon(state), label);

/** Return the text by which the agent finds a guest, or null if it has neither an ID nor a name. */
export const guestKey = ({ id, name }) => id ?? name;

/** Join the first names and count the rest. */
export function abbreviated(names, limit) {
  return names.slice(0, limit).join(", ") + (names.length > limit ? t("events.text.and-more", { n: names.length - limit }) : "");
}

/** Create the items for the reasons why guests or disks may be missing. */
export const gapItems = (gaps) => gaps.map(({ message }) => h("li", { lang: "en" }, isolated(message)));
