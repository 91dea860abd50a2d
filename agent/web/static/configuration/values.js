// Rendering of configuration values in table cells: multi-line text, whole sections and unset values.

import { escapeInvisible, h, isolated } from "../dom.js";
import { t } from "../strings.js";

/** Render a text. Line breaks and tabs are preserved, and other invisible characters are escaped. */
export function textValue(value, attributes = {}) {
  const element = h("bdi", { class: "value", ...attributes });
  value.split("\n").forEach((line, index) => element.append(...(index ? ["\n"] : []), line.split("\t").map(escapeInvisible).join("\t")));
  return element;
}

/** Render a cell's value: a text, the options of a whole section, or null for an absent section. */
export function valueCell(value) {
  if (value === null) return h("em", { class: "muted" }, t("configuration.no-section"));
  if (typeof value !== "object") return value === "" ? h("em", { class: "muted" }, t("configuration.not-set")) : textValue(value);
  const options = Object.entries(value);
  if (!options.length) return h("em", { class: "muted" }, t("configuration.no-options"));
  return h("ul", { class: "values" }, options.map(([name, text]) => h("li", {}, isolated(name, { class: "muted" }), " ", textValue(text))));
}
