// The merge of a conflict while somebody makes it: for each option one of the values, or another that is typed. Pure.

/** List the options of a conflict's values, and whether the values agree on each. A value is an object, or null for a removed section. */
export function compareOptions(values) {
  const names = [...new Set(values.flatMap((value) => Object.keys(value ?? {})))].sort();
  return names.map((name) => {
    const siblingValues = values.map((value) => value?.[name] ?? "");
    return { name, siblingValues, agreed: siblingValues.every((other) => other === siblingValues[0]) };
  });
}

/**
 * Return the initial merge of a conflict's values.
 *
 * Each option gets the value that all siblings agree on, else the value of the only side that changed it from the ancestor, else the
 * winner's value. `winner` is an index into `values`. `ancestor` is null if the section did not exist, and undefined if it is unknown.
 */
export function initialMerge(values, winner, ancestor) {
  const merged = {};
  const present = values.filter((value) => value !== null);
  for (const { name } of compareOptions(present)) {
    const siblingValues = present.map((value) => value[name] ?? "");
    const before = ancestor?.[name] ?? "";
    const changed = ancestor === undefined ? [...new Set(siblingValues)] : [...new Set(siblingValues.filter((other) => other !== before))];
    const chosen = changed.length === 1 ? changed[0] : changed.length === 0 ? before : (values[winner] ?? present[0])[name] ?? "";
    if (chosen !== "") merged[name] = chosen;
  }
  return merged;
}
