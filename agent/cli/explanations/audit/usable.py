"""The usual causes of the codes in `store.codes.audit.usable`."""

CAUSES: dict[str, str] = {
    "io-failing": "Another host holds a persistent reservation. The array may also have unmapped or write-protected the LUN, or be full.",
    "file-system-errors": "All paths were down for longer than the map queues I/O, the array refused a write, or the data is damaged.",
}
