// Localization: texts in the browser's language, and locale-aware formatting of numbers, sizes and times.
//
// The page's own English texts are in strings/en.js, and the agent generates strings/agent.js from its tables. strings/de.json translates
// both, and the agent serves it as strings/de.js.

import agentTexts from "./strings/agent.js";
import severities from "./strings/codes.js";
import de from "./strings/de.js";
import en from "./strings/en.js";

const CATALOGUES = { en: { ...en, ...agentTexts }, de };
const UNITS = ["byte", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
/** Their symbols are the same in all languages. */
const TIME_UNITS = [[86_400, "d"], [3600, "h"], [60, "min"], [1, "s"]];

/** The page language: the first of the browser's languages that has a catalogue. */
export const language = (navigator.languages ?? [navigator.language])
  .map((tag) => tag.toLowerCase().split("-")[0])
  .find((tag) => tag in CATALOGUES) ?? "en";
const locale = (navigator.languages ?? []).find((tag) => tag.toLowerCase().startsWith(language)) ?? language;

const catalogue = CATALOGUES[language];
const numberFormat = lazy(() => new Intl.NumberFormat(locale));
const collator = lazy(() => new Intl.Collator(locale, { numeric: true, sensitivity: "base" }));
const sizeFormat = lazy(() => new Intl.NumberFormat(locale, { maximumSignificantDigits: 3 }));
const shortTimeFormat = lazy(() => new Intl.DateTimeFormat(locale, { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit", second: "2-digit" }));
const fullTimeFormat = lazy(() => new Intl.DateTimeFormat(locale, { dateStyle: "medium", timeStyle: "medium" }));

/** Return a getter that creates its value on first use. Creating a formatter takes milliseconds, and the first view needs only a few. */
function lazy(create) {
  let value = null;
  return () => (value ??= create());
}

/** Return the text for `key` with its placeholders, in the form for the number `n`. Return undefined if there is none. */
export function templateOf(key, n) {
  const template = catalogue[key];
  if (typeof template !== "object") return template;
  return n === 1 ? template.one : template.other; // the plural rule of both English and German
}

/**
 * Return the text for `key`, with each `{name}` replaced from `values`.
 *
 * A text that depends on a number `n` is an object of plural forms (`one`, `other`). An unknown key is a bug and throws a RangeError.
 */
export function t(key, values = {}) {
  const template = templateOf(key, values.n);
  if (template === undefined) throw new RangeError(`no text ${key}`);
  return template.replace(/\{(\w+)\}/g, (_, name) => {
    const value = values[name];
    return typeof value === "number" ? formatNumber(value) : String(value);
  });
}

/** Return the text for `key`, or `fallback` if there is none. Use this for values that a newer agent may extend. */
export function tOr(key, fallback, values = {}) {
  return catalogue[key] === undefined ? fallback : t(key, values);
}

/** Return the description of a problem code, or the code itself if it is unknown. It may have commands in backticks. */
export const codeMessage = (code) => templateOf(`code.${code}`) ?? code;

/** Return that description as plain text, for a tooltip, a label or a list of codes. */
export const codeText = (code) => codeMessage(code).replace(/`([^`]+)`/g, language === "de" ? "„$1“" : "“$1”");

/** Return the severity of a problem code, or null if the code is unknown. */
export const codeSeverity = (code) => (Object.hasOwn(severities, code) ? severities[code] : null);

/** Return whether a problem code has the severity "error", which requires an admin to act. */
export const isCritical = (code) => codeSeverity(code) === "error";

/** Return whether a number can be shown without a locale formatter. */
const isPlain = (value) => Number.isInteger(value) && Math.abs(value) < 1000;

/** Format a number. */
export const formatNumber = (value) => (isPlain(value) ? String(value) : numberFormat().format(value));

/** Return a value, or the word for "unknown" if it is missing or empty. A dash is reserved for "none". */
export const orUnknown = (value) => value || t("state.unknown");

/** Format a size in bytes with binary units. Return "" if it is missing. */
export function formatSize(bytes) {
  if (!Number.isFinite(bytes)) return "";
  const power = bytes < 1 ? 0 : Math.min(Math.floor(Math.log2(bytes) / 10), UNITS.length - 1);
  const value = bytes / 2 ** (10 * power);
  return `${isPlain(value) ? value : sizeFormat().format(value)} ${UNITS[power]}`;
}

/**
 * Format a Date or an RFC 3339 string. The day is always included, because the text may still be displayed tomorrow. The year is included
 * if it is not the current one.
 */
export function formatTime(value) {
  const date = value instanceof Date ? value : new Date(value);
  if (Number.isNaN(date.getTime())) return "";
  return date.getFullYear() === new Date().getFullYear() ? shortTimeFormat().format(date) : fullTimeFormat().format(date);
}

/** Format a Date with the options of `Intl.DateTimeFormat`. */
export const formatDate = (date, options) => date.toLocaleString(locale, options);

/** Format an age or a duration in its largest unit and the next one, exactly as `format_duration` does for the command line. */
export function formatAge(seconds) {
  const parts = [];
  let rest = Math.max(0, Math.floor(seconds));
  for (const [size, unit] of TIME_UNITS) {
    const count = Math.floor(rest / size);
    rest %= size;
    if (count || parts.length) parts.push(count ? `${count} ${unit}` : "");
  }
  return parts.slice(0, 2).join(" ").trim() || "0 s";
}

/** Compare names in natural order, with embedded numbers compared by value. */
export const compare = (a, b) => collator().compare(a, b);

/** Compare identifiers such as WWIDs as plain strings. Digits in hexadecimal identifiers must not be compared as numbers. */
export const compareIds = (a, b) => (a < b ? -1 : a > b ? 1 : 0);

/** Compare two `[alias, wwid]` pairs. LUNs with an alias come first, by alias. The others follow by WWID. */
export function compareLuns([alias, wwid], [otherAlias, otherWwid]) {
  if (!alias !== !otherAlias) return alias ? -1 : 1;
  return (alias && compare(alias, otherAlias)) || compareIds(wwid, otherWwid);
}

/** Fill in the texts that markup requests with `data-text`, `data-label` (aria-label) and `data-placeholder`. */
export function localize(root) {
  document.documentElement.lang = language;
  for (const element of root.querySelectorAll("[data-text]")) element.textContent = t(element.dataset.text);
  for (const element of root.querySelectorAll("[data-label]")) element.setAttribute("aria-label", t(element.dataset.label));
  for (const element of root.querySelectorAll("[data-placeholder]")) element.placeholder = t(element.dataset.placeholder);
}
