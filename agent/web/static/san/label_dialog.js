// The dialog that edits the labels of a port, or renames a controller, a fabric or an array by labelling all its ports.

import { write } from "../api.js";
import { h, uniqueId } from "../dom.js";
import { t } from "../strings.js";
import { dialog } from "../widgets/dialog.js";
import { isPort, isUnnamed, partTitle, shortName } from "./model.js";

const FIELDS = { "host-port": ["name", "fabric"], "array-port": ["name", "controller", "fabric"], controller: ["controller"], fabric: ["fabric"], array: ["array"] };

export const canLabel = ({ kind }) => Object.hasOwn(FIELDS, kind);

/** Ask for the labels of a part and save those that changed. Return whether any were saved. */
export async function editLabels(model, part) {
  const ports = isPort(part) ? [part] : model.parts.filter((port) => isPort(port) && port[part.kind] === part.id);
  const fields = FIELDS[part.kind].map((name) => createField(model, name, ports, isPort(part) ? part : null));
  const reason = h("input", { type: "text", maxlength: 4096, name: "reason", autocomplete: "off" });
  let saved = false;
  await dialog({
    title: t("san.label.title", { part: partTitle(part) }),
    content: [
      h("p", {}, isPort(part) ? t("san.label.what") : t("san.label.what-all", { n: ports.length })),
      ...fields.map(({ element }) => element),
      h("label", { class: "field" }, t("multipath.accept-reason"), reason),
    ],
    action: t("san.label.save"),
    cancel: t("shell.cancel"),
    // Unchanged fields are not sent, so that they cannot overwrite what another admin has saved in the meantime.
    collect: () => Object.fromEntries(fields.filter(({ input }) => input.value.trim() !== input.defaultValue).map(({ input }) => [input.name, input.value.trim()])),
    confirm: async (changes) => {
      if (!Object.keys(changes).length) return;
      await write("POST", "/v1/san/labels", { body: { ports: [...new Set(ports.map(({ port }) => port))], ...changes, reason: reason.value } });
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
