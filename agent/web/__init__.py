"""The web server: the page's static files and the API behind a login on a loopback TCP port, and the metrics port.

A session acts as the user who requested its login link (`agent/web/app.py` has the order of the checks). The page can therefore do
nothing that `pathmesh` cannot, and there is only one API to maintain.

The page consists of native JavaScript modules in `agent/web/static`, without a build step or a library. `index.html` preloads the shell,
and `prefetch.js` the first panel. The other panels are loaded afterwards. The header and the Overview's verdict and problems come from
one request, `/v1/status/headlines`. The matrix is loaded only when a panel needs it.

The page keeps one event stream open, `/v1/events?matrix=true`, which carries the events and each new version of the matrix. On a new
version, the page requests the rows that changed, in a compact form (`agent/cluster/view/matrix/brief_json.py`), and updates the existing
elements. Other views reload their document when a relevant event arrives. After a lost connection, the stream resumes from the last event
(`Last-Event-ID`), and the page reloads all of its data.
"""
