// The session key, which every request to the API needs in addition to the cookie.
//
// Browsers send a cookie to all ports of a host, but share `localStorage` only among the tabs of one origin.

const HEADER = "Pathmesh-Session-Key";

/** Keep the key from the response to a login. */
export function keepSessionKey(response) {
  localStorage.setItem(HEADER, response.headers.get(HEADER));
}

/** Return the header with the key. It is read for each request, because another tab may have logged in again. */
export function sessionKeyHeader() {
  return { [HEADER]: localStorage.getItem(HEADER) ?? "" };
}
