// A tour of the page for tests that must cover every panel and dialog. The tests evaluate this function in the browser.
//
// `collect()` finds the dialogs by pressing each tab and each kind of button on each panel of the page's own list, with writes refused.
// `visit(check)` shows each panel and each of these dialogs, also while the agent could not supply their content.
async () => {
  const { PANELS } = await import("/static/panels.js");
  const dialogs = new Map();
  const frame = () => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
  let requests = 0;

  async function until(condition) {
    do await frame();
    while (!condition());
  }

  async function settle() {
    const { loaders } = await import("/static/loaders.js");
    for (let round = 0; round < 2; round++) await until(() => requests === 0 && !loaders.busy);
  }

  async function open(panel) {
    if (!location.hash.startsWith(`#/${panel}`)) location.hash = `#/${panel}`;
    await until(() => document.querySelector(`[data-panel=${panel}]:not([hidden]) h1`));
    return document.querySelector(`[data-panel=${panel}]`);
  }

  /** Press the last button first, so that a row is opened before a filter hides it. Buttons that differ only in digits are alike. */
  async function pressButtons(panel) {
    const pressed = new Set();
    const kindOf = (button) => (button.ariaLabel ?? button.textContent).replace(/\d+/g, "").slice(0, 24);
    const isNew = (button) => button.checkVisibility() && button.ariaExpanded !== "true" && !pressed.has(kindOf(button));
    for (;;) {
      const section = await open(panel);
      await settle();
      const dialog = document.querySelector("dialog");
      if (dialog) {
        dialogs.set(dialog.querySelector("h2").textContent, dialog);
        history.back();
        await until(() => !dialog.isConnected);
      }
      const button = [...section.querySelectorAll("button:enabled, .tabs a")].findLast(isNew);
      if (!button) return;
      pressed.add(kindOf(button));
      button.click();
    }
  }

  async function collect() {
    const { fetch } = window;
    window.fetch = async (path, options) => {
      const changesNothing = (options.method ?? "GET") === "GET" || path.includes("dry_run=true");
      if (!changesNothing || path.includes("refresh=1")) return Response.json({ detail: "not on a tour" }, { status: 409 });
      requests += 1;
      return fetch(path, options).finally(() => (requests -= 1));
    };
    for (const panel of Object.keys(PANELS)) await pressButtons(panel);
    window.fetch = fetch;
    return [...dialogs.keys()];
  }

  /** Return the results of `check(element)` for each panel and dialog, each with the name of its place. */
  async function visit(check) {
    const results = [];
    for (const panel of Object.keys(PANELS)) results.push(...check(await open(panel)).map((result) => `${panel}: ${result}`));
    for (const [title, dialog] of dialogs) {
      document.body.append(dialog);
      dialog.showModal();
      await frame();
      results.push(...check(dialog).map((result) => `${title}: ${result}`));
      dialog.close();
      dialog.remove();
    }
    return results;
  }

  window.tour = { collect, visit };
}
