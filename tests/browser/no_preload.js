// Keeps the page from preloading the modules of all panels, which takes half of the CPU time of a visit. A panel still loads its modules
// when it is opened. The stylesheets are loaded as usual, because a rule in one of them can affect another panel.
//
// `preload` in panels.js begins with a pause of 100 ms, which never ends here.
{
  const { setTimeout } = window;
  window.setTimeout = (callback, delay, ...rest) => {
    const isPreload = delay === 100 && /at preload .*\/static\/panels\.js/.test(new Error().stack);
    if (!isPreload) return setTimeout(callback, delay, ...rest);
    return setTimeout(() => import(`${location.origin}/static/panels.js`).then(({ loadStyles }) => loadStyles()).catch(() => {}), delay);
  };
}
