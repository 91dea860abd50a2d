// The labels of paths and parts, for the views that have only their IDs.

import { LiveResource } from "../live.js";
import { noteLiterals } from "../widgets/command.js";
import { titleOf } from "./causes.js";
import { labelsOf, partName } from "./model.js";

let resource = null;
let partsById = new Map();

/** Load the labels and keep them current. `onChange` is called after each reload. Return a function that unsubscribes it. */
export function followLabels({ live }, onChange) {
  if (resource === null) {
    resource = new LiveResource(live, "/v1/san", ["snapshot-taken", "paths-expected", "node"]);
    for (const kind of ["edit", "late-edit"]) live.on(kind, ({ keys = [] }) => keys.some((key) => key.startsWith("san/")) && resource.reload());
    resource.on("changed", (san) => {
      partsById = new Map(san.parts.map((part) => [part.id, part]));
      noteLiterals(labelsOf(san));
    });
    resource.reload();
  }
  return resource.on("changed", onChange);
}

/** Return the labels of a path's ends, such as `n2-hba0 > CT0.FC0`, or null if it has none. */
export function pathLabel(id) {
  const labels = resource?.value?.path_labels ?? {};
  const [key] = id.split(/[,#]/);
  return Object.hasOwn(labels, key) ? [labels[key], ...(/#\d+$/.exec(id) ?? [])].join(" ") : null;
}

/** Return the title of a cause from the IDs of its suspects, or null if the SAN lacks that part now. A link clears neither of its ends. */
export const causeTitle = (ids) => titleOf(ids.find((id) => id.startsWith("link:")) ?? ids[0], partsById, () => null);

/** Return the name of a part or a port, or its ID if the SAN does not have it now. */
export function partLabel(id) {
  const part = resource?.value?.parts.find((candidate) => candidate.id === id || candidate.port === id);
  return part ? partName(part) : id;
}
