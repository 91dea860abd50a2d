"""The web server: the page's static files and the API behind a login on a loopback TCP port, and the metrics port."""
