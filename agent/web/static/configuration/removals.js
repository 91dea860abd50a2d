// What a write removes, and what uses it. Every confirmation of a save, a resolution, a revert or an aborted trial shows this.

import { get, Problem, inspect, segment } from "../api.js";
import { fill, h, isolated } from "../dom.js";
import { keyName } from "../history/labels.js";
import { t } from "../strings.js";
import { STORAGE, WWID } from "./draft.js";

/** Each question makes all hosts read the LUN, and the agent answers one at a time. */
const MAX_LUNS_ASKED = 5;
const INSPECTION_MS = 30_000;

/** Return `{removed, unlisted}` for the response to a dry run: the keys that it deletes, and those of the LUNs that it disables. */
export function removalsOf({ removed, luns }) {
  return { removed, unlisted: luns.filter(({ becomes }) => becomes === "disabled").map(({ wwid }) => WWID + wwid) };
}

export const removesAnything = ({ removed, unlisted }) => removed.length > 0 || unlisted.length > 0;

/** Render the removals, or return null if there are none. The users follow when the nodes have answered, and nothing waits for them. */
export function removalsView({ removed, unlisted }, names) {
  if (!removesAnything({ removed, unlisted })) return null;
  const keyList = (textKey, keys) => keys.length > 0 && h("p", {}, t(textKey, { what: keys.map((key) => keyName(key, names)).join(", ") }));
  const users = h("div", { class: "removal-users", "aria-live": "polite" });
  showUsers(users, [...removed, ...unlisted], names);
  return h("div", { class: "removals" }, keyList("configuration.sure-removed", removed), keyList("configuration.sure-unlisted", unlisted), users);
}

async function showUsers(element, keys, names) {
  const waiting = h("p", { class: "muted" }, t("tasks.plan.loading"));
  fill(element, waiting);
  try {
    const wwids = await lunsOf(keys);
    for (const wwid of wwids.slice(0, MAX_LUNS_ASKED)) {
      waiting.before(await usersView(wwid, names.of(wwid)));
      if (!element.isConnected) return;
    }
    if (wwids.length > MAX_LUNS_ASKED) waiting.before(h("p", {}, t("configuration.users-not-asked", { n: wwids.length - MAX_LUNS_ASKED })));
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    waiting.before(h("p", {}, unknownText(error.message)));
  } finally {
    waiting.remove();
  }
}

/** Return the LUNs among the keys, and those of the storages among them. */
async function lunsOf(keys) {
  const { storages } = keys.some((key) => key.startsWith(STORAGE)) ? await get("/v1/storages") : { storages: [] };
  const ofStorages = storages.filter(({ id }) => keys.includes(STORAGE + id)).flatMap(({ luns }) => luns.map(({ wwid }) => wwid));
  return [...new Set([...keys.filter((key) => key.startsWith(WWID)).map((key) => key.slice(WWID.length)), ...ofStorages])];
}

const unknownText = (why) => t("configuration.users-unknown", { why });

async function usersView(wwid, name) {
  const { nodes } = await inspect(`/v1/luns/${segment(wwid)}/users`, { waitsMs: INSPECTION_MS });
  const lines = [...Map.groupBy(Object.keys(nodes), (node) => usersText(nodes[node]))];
  return h("div", {}, h("p", {}, h("strong", {}, t("configuration.users-of", { name }))),
    h("ul", { class: "plain-list" }, lines.map(([line, alike]) => h("li", {}, isolated(alike.join(", ")), ": ", isolated(line)))));
}

function usersText({ state, users, references, unknown }) {
  const parts = [...users, ...references];
  if (state === "no-users") parts.unshift(t("configuration.users-none"));
  else if (unknown.length > 0) parts.push(unknownText(unknown.join("; ")));
  return parts.join("; ");
}
