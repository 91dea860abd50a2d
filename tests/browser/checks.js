// Accessibility checks for every page, for users with no or low vision. Returns the list of violations. The tests evaluate this function in
// the browser, so it is not part of the page.
() => {
  const violations = [];
  const report = (rule, element, detail = "") => violations.push(`${rule}: <${element.localName} ${[...element.attributes].slice(0, 4).map((a) => `${a.name}="${a.value.slice(0, 40)}"`).join(" ")}> ${detail}`.trim());
  const isVisible = (element) => element.checkVisibility({ opacityProperty: true, visibilityProperty: true, contentVisibilityAuto: false });
  const visibleElements = [...document.querySelectorAll("body, body *")].filter(isVisible);

  // -- the document
  if (!document.documentElement.lang) violations.push("lang: the document has no language");
  if (!document.title) violations.push("title: the document has no title");
  const ids = new Set();
  for (const element of document.querySelectorAll("[id]")) {
    if (ids.has(element.id)) report("id", element, "is there twice");
    ids.add(element.id);
  }
  for (const name of ["aria-labelledby", "aria-describedby", "aria-controls", "for"]) {
    for (const element of document.querySelectorAll(`[${name}]`)) {
      for (const id of element.getAttribute(name).split(/\s+/)) if (!document.getElementById(id)) report(name, element, `points at nothing: ${id}`);
    }
  }
  let level = 0;
  const headings = visibleElements.filter((element) => /^h[1-6]$/.test(element.localName));
  if (headings.filter((element) => element.localName === "h1").length !== 1) violations.push("heading: not exactly one h1 is shown");
  for (const element of headings) {
    const headingLevel = Number(element.localName[1]);
    if (headingLevel > level + 1) report("heading", element, `leaves out a level after h${level}`);
    level = headingLevel;
  }
  for (const element of document.querySelectorAll("[role=button], [onclick]")) if (element.localName !== "button") report("button", element, "is no button");
  for (const element of document.querySelectorAll("[tabindex]")) if (element.tabIndex > 0) report("tabindex", element, "changes the order");
  if (document.querySelectorAll("main").length !== 1) violations.push("main: not exactly one");

  // -- names of controls
  const hasName = (element) => {
    const by = (element.getAttribute("aria-labelledby") ?? "").split(/\s+/).filter(Boolean).map((id) => document.getElementById(id)?.textContent ?? "");
    const labels = element.labels ? [...element.labels].map((label) => label.textContent) : [];
    return [element.getAttribute("aria-label"), ...by, ...labels, element.textContent, element.getAttribute("title")].some((name) => name && name.trim());
  };
  for (const element of visibleElements) {
    if (/^(button|a|select|textarea|input|summary|dialog)$/.test(element.localName) || /^(grid|gridcell|columnheader|rowheader|region|dialog)$/.test(element.getAttribute("role") ?? "")) {
      const label = element.localName === "select" || element.localName === "input" || element.localName === "textarea";
      const name = label ? hasName({ getAttribute: (n) => element.getAttribute(n), labels: element.labels, textContent: "" }) : hasName(element);
      if (!name) report("name", element, "has no name");
    }
  }

  // -- grids: rows are in a grid, cells are in rows, and hidden elements cannot be focused 
  for (const grid of document.querySelectorAll("[role=grid]")) {
    for (const row of grid.querySelectorAll("[role=row]")) {
      for (const cell of row.children) {
        if (!/^(gridcell|columnheader|rowheader|none|presentation)$/.test(cell.getAttribute("role") ?? "")) report("grid", cell, "is no cell in a row");
      }
    }
    for (const cell of grid.querySelectorAll("[role=gridcell], [role=columnheader], [role=rowheader]")) if (!cell.closest("[role=row]")) report("grid", cell, "is in no row");
  }
  for (const element of document.querySelectorAll("[aria-hidden=true]")) {
    if (element.matches("a, button, input, select, textarea, [tabindex]") || element.querySelector("a, button, input, select, textarea, [tabindex]")) report("hidden", element, "can be focused and is hidden");
  }

  // -- contrast of text: WCAG 2.2, 1.4.3
  const canvas = document.createElement("canvas").getContext("2d", { willReadFrequently: true });
  const rgba = (color) => {
    canvas.clearRect(0, 0, 1, 1);
    canvas.fillStyle = color;
    canvas.fillRect(0, 0, 1, 1);
    const [r, g, b, a] = canvas.getImageData(0, 0, 1, 1).data;
    return [r, g, b, a / 255];
  };
  const composite = (top, under) => [0, 1, 2].map((i) => top[i] * top[3] + under[i] * (1 - top[3])).concat(1);
  const luminance = (color) => {
    const [r, g, b] = color.slice(0, 3).map((c) => (c / 255 <= 0.04045 ? c / 255 / 12.92 : ((c / 255 + 0.055) / 1.055) ** 2.4));
    return 0.2126 * r + 0.7152 * g + 0.0722 * b;
  };
  const ratio = (a, b) => (Math.max(luminance(a), luminance(b)) + 0.05) / (Math.min(luminance(a), luminance(b)) + 0.05);
  const backgroundOf = (element) => {
    const layers = [];
    for (let ancestor = element; ancestor; ancestor = ancestor.parentElement) {
      const color = rgba(getComputedStyle(ancestor).backgroundColor);
      if (color[3] > 0) layers.push(color);
      if (color[3] === 1) break;
    }
    const dark = matchMedia("(prefers-color-scheme: dark)").matches;
    return layers.reduceRight((under, top) => composite(top, under), dark ? [18, 18, 18, 1] : [255, 255, 255, 1]);
  };
  const checkedStyles = new Set();
  for (const element of visibleElements) {
    const hasOwnText = [...element.childNodes].some((node) => node.nodeType === Node.TEXT_NODE && node.data.trim());
    const field = /^(input|select|textarea)$/.test(element.localName);
    if ((!hasOwnText && !field) || element.disabled || element.closest("[aria-disabled=true]")) continue;
    const style = getComputedStyle(element);
    const background = backgroundOf(element);
    const key = `${style.color} ${background} ${style.fontSize} ${style.fontWeight}`;
    if (checkedStyles.has(key)) continue;
    checkedStyles.add(key);
    const large = parseFloat(style.fontSize) >= 24 || (parseFloat(style.fontSize) >= 18.66 && Number(style.fontWeight) >= 700);
    const contrast = ratio(composite(rgba(style.color), background), background);
    if (contrast < (large ? 3 : 4.5)) report("contrast", element, `${contrast.toFixed(2)} “${element.textContent.trim().slice(0, 30)}”`);
  }

  // -- commands are shown as code (widgets/command.js); only a message and the text of a file may have backticks
  for (const element of visibleElements) {
    const hasBacktick = [...element.childNodes].some((node) => node.nodeType === Node.TEXT_NODE && node.data.includes("`"));
    if (hasBacktick && !element.closest("pre, textarea, .diff, [data-verbatim]")) report("backtick", element, `“${element.textContent.trim().slice(0, 80)}”`);
  }

  // -- no horizontal overflow 
  if (document.documentElement.scrollWidth > document.documentElement.clientWidth) violations.push(`width: the page is ${document.documentElement.scrollWidth} wide and ${document.documentElement.clientWidth} are shown`);
  return violations;
}
