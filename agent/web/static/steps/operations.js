// The table of the commands that the page can carry out, and the rules that decide whether a typed step offers one.
//
// A row has these members:
//
// - `options`: the options that the dialog can represent, each `FLAG` or `VALUES`. With any other option, the command has no button.
// - `fits(words, options)`: whether the dialog can represent these positional arguments.
// - `asks`: the placeholders for which the dialog has a field. With any other placeholder, the command has no button.
// - `label(words, options)`: the text of the button.
// - `open(app, words, options)`: shows the dialog, filled in. It never writes before the user has confirmed.
// - `nests`: whether the dialog can open on top of another one, because it stays on the panel.
//
// An option that overrides a refusal or loses data has no place here. The user must choose it in the dialog.

import { get, segment } from "../api.js";
import { t } from "../strings.js";

const FLAG = "flag";
const VALUES = "values";
/** The other roles are for steps that may lose data, or that are the way by hand. An unknown role may be either. */
const OFFERING_ROLES = new Set(["first", "guess", "details", "accept"]);
const OPEN_REASON = "TEXT";

const isOne = (words) => words.length === 1;
const showTask = (app, task) => task !== null && app.go("tasks", { task });

/** Return the ID and the name of a LUN, which a command gives by either. */
async function lunOf(word) {
  const { wwid, namespace, alias } = await get(`/v1/luns/${segment(word)}`);
  const id = namespace ?? wwid; // the `wwid` of an NVMe namespace's response is the NQN of its subsystem
  return { id, name: alias || id };
}

/** Confirm a change of the configuration, and show its rollout. */
async function change(app, method, path, body) {
  const { changeDialog } = await import("./change_dialog.js");
  const edit = await changeDialog(method, path, body);
  if (edit !== null) app.go("history", { edit });
}

/** Return the words OPTION=VALUE as an object, or null if one has another form. */
function settingsOf(words) {
  const pairs = words.map((word) => /^([^=]+)=(.+)$/s.exec(word)?.slice(1));
  return pairs.every(Boolean) ? Object.fromEntries(pairs) : null;
}

/** Return the row of a command that has `names` positional arguments, followed by OPTION=VALUE. `pathOf(...names)` is their route. */
function settingRow(names, pathOf) {
  return {
    options: {},
    fits: (words) => words.length > names && settingsOf(words.slice(names)) !== null,
    label: (words) => t("step.set", { settings: words.slice(names).join(", ") }),
    open: (app, words) => change(app, "PATCH", pathOf(...words), { set: settingsOf(words.slice(names)) }),
  };
}

export const OPERATIONS = {
  accept: {
    options: { "--reason": VALUES },
    asks: [OPEN_REASON],
    fits: (ids, { "--reason": reasons = [] }) => ids.length > 0 && reasons.every((reason) => reason === OPEN_REASON),
    label: () => t("accept.open"),
    async open(app, ids) {
      const { acceptProblems } = await import("../problems/accept.js");
      if (await acceptProblems(ids)) app.notice(t("accept.done"));
    },
  },
  "config revert": {
    options: {},
    fits: isOne,
    label: ([edit]) => t("step.revert", { edit }),
    async open(app, [edit]) {
      const { revert } = await import("../history/revert.js");
      const reverting = await revert(app, edit);
      if (reverting !== null) app.go("history", { edit: reverting });
    },
  },
  "defaults set": settingRow(0, () => "/v1/config/defaults"),
  "lun accept": {
    options: { "--node": VALUES },
    fits: (words, options) => isOne(words) && "--node" in options,
    label: (_, options) => t("multipath.accept-node", { node: options["--node"].join(", ") }),
    async open(app, [word], options) {
      const [{ acceptPaths }, lun] = await Promise.all([import("../multipath/accept_dialog.js"), lunOf(word)]);
      if (await acceptPaths(lun, options["--node"])) app.notice(t("multipath.accepted", lun));
    },
  },
  "lun add": {
    options: {},
    fits: isOne,
    label: () => t("step.add-lun"),
    open: (app, [wwid]) => change(app, "POST", "/v1/config/wwids", { wwid }),
  },
  "lun rescan": {
    options: { "--node": VALUES },
    fits: (words) => words.length === 0,
    label: (_, { "--node": nodes }) => (nodes ? t("step.rescan", { nodes: nodes.join(", ") }) : t("tasks.rescan.open")),
    async open(app, _, options) {
      const { rescanDialog } = await import("../tasks/dialogs.js");
      showTask(app, await rescanDialog(app, options["--node"]));
    },
  },
  "lun resize": {
    options: { "--pvresize": FLAG },
    fits: isOne,
    label: () => t("tasks.resize.open"),
    async open(app, [word], options) {
      const [{ resizeDialog }, lun] = await Promise.all([import("../tasks/dialogs.js"), lunOf(word)]);
      showTask(app, await resizeDialog(lun, { withVolume: "--pvresize" in options }));
    },
  },
  "lun retire": {
    options: {},
    fits: isOne,
    label: () => t("tasks.retire.open"),
    async open(app, [word]) {
      // A LUN that was retired and has returned may have no row.
      const found = lunOf(word).catch(() => ({ id: word, name: word }));
      const [{ retireDialog }, lun] = await Promise.all([import("../tasks/retire_dialog.js"), found]);
      showTask(app, await retireDialog(lun));
    },
  },
  "lun rm": {
    options: {},
    fits: isOne,
    label: () => t("step.remove-lun"),
    async open(app, [word]) {
      // The step may name a mistyped entry. Only this route prefers that entry to the LUN that was meant.
      const { wwid } = await get(`/v1/config/wwids/${segment(word)}`);
      await change(app, "POST", "/v1/config/edits", { changes: [{ key: `wwid/${wwid}`, remove: true }] });
    },
  },
  "lun set": settingRow(1, (lun) => `/v1/config/wwids/${segment(lun)}`),
  "san label": {
    options: { "--array": VALUES },
    asks: ["PORT", "NAME"],
    fits: (words, { "--array": names = [] }) => words.every((word) => word === "PORT") && names.every((name) => name === "NAME"),
    label: () => t("san.label.edit"),
    async open(app, _, options) {
      const [{ labelChosenPorts }, san] = await Promise.all([import("../san/label_dialog.js"), get("/v1/san")]);
      if (await labelChosenPorts(san, "--array" in options ? ["array"] : ["controller", "fabric"])) app.notice(t("san.label.saved"));
    },
  },
  "san maintenance": {
    options: {},
    nests: true,
    fits: (words) => words.length === 2 && words[1] === "off",
    label: ([part]) => t("step.end-maintenance", { part }),
    async open(app, [part]) {
      const { confirmEnd } = await import("../san/maintenance.js");
      if (await confirmEnd(part)) app.notice(t("nodes.maintenance.ended", { node: part }));
    },
  },
  "storage add": {
    options: {},
    fits: (words) => words.length >= 2 && settingsOf(words.slice(2)) !== null,
    label: ([, id]) => t("step.add-storage", { id }),
    open: (app, [type, id, ...settings]) => change(app, "POST", "/v1/config/storages", { id, type, options: settingsOf(settings) }),
  },
  "storage set": settingRow(1, (id) => `/v1/config/storages/${segment(id)}`),
  "task cancel": {
    options: {},
    nests: true,
    fits: isOne,
    label: () => t("tasks.cancel.open"),
    async open(_, [id]) {
      const [{ cancelDialog }, task] = await Promise.all([import("../tasks/dialogs.js"), get(`/v1/tasks/${segment(id)}`)]);
      await cancelDialog(task);
    },
  },
};

/** Return `{words, options}`, or null if there is an option that is not `known`, or one without its value. */
function parse(commandArguments, known) {
  const [words, options] = [[], {}];
  const rest = [...commandArguments];
  while (rest.length > 0) {
    const word = rest.shift();
    if (!word.startsWith("-")) words.push(word);
    else if (known[word] === FLAG) options[word] = true;
    else if (known[word] === VALUES && rest.length > 0) options[word] = [...(options[word] ?? []), rest.shift()];
    else return null;
  }
  return { words, options };
}

function offerOf({ name, arguments: commandArguments, placeholders }) {
  const operation = Object.hasOwn(OPERATIONS, name) ? OPERATIONS[name] : null;
  const parsed = operation && parse(commandArguments, operation.options);
  if (!parsed || !operation.fits(parsed.words, parsed.options)) return null;
  return placeholders.every((placeholder) => operation.asks?.includes(placeholder)) ? { name, ...parsed } : null;
}

/** Return `{name, words, options}` for each command of the typed steps that a dialog can carry out. Equal commands count once. */
export function offersOf(steps) {
  const commands = steps.filter(({ role }) => OFFERING_ROLES.has(role)).flatMap((step) => step.commands);
  const offers = commands.map(offerOf).filter(Boolean);
  const keyOf = ({ name, words, options }) => JSON.stringify([name, words, { ...options, "--reason": undefined }]);
  return [...new Map(offers.map((offer) => [keyOf(offer), offer])).values()];
}
