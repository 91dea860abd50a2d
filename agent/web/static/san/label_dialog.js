// The dialog that edits the labels of a port, or renames a controller, a fabric or an array by labelling all its ports.
// A step names no ports, so its dialog lets the user choose them.

import { write } from "../api.js";
import { h, uniqueId } from "../dom.js";
import { t } from "../strings.js";
import { checkbox } from "../tasks/plan.js";
import { dialog } from "../widgets/dialog.js";
import { isPort, isUnnamed, partTitle, SanModel, shortName } from "./model.js";
import { placeOf } from "./table.js";

const FIELDS = { "host-port": ["name", "fabric"], "array-port": ["name", "controller", "fabric"], controller: ["controller"], fabric: ["fabric"], array: ["array"] };

export const canLabel = ({ kind }) => Object.hasOwn(FIELDS, kind);

/** Ask for the labels of a part and save those that changed. Return whether any were saved. */
export function editLabels(model, part) {
  const ports = isPort(part) ? [part] : model.parts.filter((port) => isPort(port) && port[part.kind] === part.id);
  const fields = FIELDS[part.kind].map((name) => createField(model, name, ports, isPort(part) ? part : null));
  const what = h("p", {}, isPort(part) ? t("san.label.what") : t("san.label.what-all", { n: ports.length }));
  return labelDialog(t("san.label.title", { part: partTitle(part) }), [what], fields, () => ports);
}

/** Ask for ports of `/v1/san` and for their labels with these `names`, and save them. Return whether any were saved. */
export function labelChosenPorts(san, names) {
  const model = new SanModel(san);
  const ports = model.parts.filter((part) => isPort(part) && (part.kind === "array-port" || names.includes("fabric")));
  const boxes = ports.map((port) => checkbox([partTitle(port), ...placeOf(model, port)].join(" · ")));
  const content = [
    h("p", {}, t("san.label.what-chosen")),
    h("fieldset", { class: "task-choices" }, h("legend", {}, t("san.label.ports")), boxes.map(({ element }) => element)),
  ];
  const fields = names.map((name) => createField(model, name, [], null));
  return labelDialog(t("san.label.title-chosen"), content, fields, () => ports.filter((_, index) => boxes[index].input.checked));
}

async function labelDialog(title, content, fields, chosenPorts) {
  const reason = h("input", { type: "text", maxlength: 4096, name: "reason", autocomplete: "off" });
  let saved = false;
  await dialog({
    title,
    content: [
      ...content,
      ...fields.map(({ element }) => element),
      h("label", { class: "field" }, t("multipath.accept-reason"), reason),
    ],
    action: t("san.label.save"),
    cancel: t("shell.cancel"),
    isReady: () => chosenPorts().length > 0,
    // Unchanged fields are not sent, so that they cannot overwrite what another admin has saved in the meantime.
    collect: () => Object.fromEntries(fields.filter(({ input }) => input.value.trim() !== input.defaultValue).map(({ input }) => [input.name, input.value.trim()])),
    confirm: async (changes) => {
      if (!Object.keys(changes).length) return;
      const ports = [...new Set(chosenPorts().map(({ port }) => port))];
      await write("POST", "/v1/san/labels", { body: { ports, ...changes, reason: reason.value } });
      saved = true;
    },
  });
  return saved;
}

/** Create the input for one label. A value that comes from a rule is only a placeholder, so that saving does not turn it into a label. */
function createField(model, name, ports, port) {
  const values = new Set(ports.map(({ label }) => label?.[name] ?? ""));
  const choices = h("datalist", { id: uniqueId("labels") }, model.ofKind(name).filter((part) => !isUnnamed(part)).map((part) => h("option", { value: part.name })));
  const current = name === "name" ? port : model.get(ports[0]?.[name]);
  const placeholder = current && !(name === "name" && port.label?.name) ? shortName(current) : null;
  const input = h("input", { type: "text", name, value: values.size === 1 ? [...values][0] : "", placeholder, list: choices.id, autocomplete: "off", spellcheck: "false" });
  return { input, element: h("div", {}, h("label", { class: "field" }, t(`san.label.${name}`), input), choices) };
}
