"""The words for the source of an option's value, or for the reason why it is unknown. Commands and the web page share them."""

VALUE_SOURCES = {
    "lun": "this LUN",
    "defaults": "defaults",
    "overrides": "overrides",
    "defaults-unless-built-in": "defaults, unless the array has a built-in value",
    "built-in": "built in for this array",
    "multipathd-default": "default of multipathd",
    "detected": "detected by multipathd",
    "name-kept": "the rename is postponed",
    "queueing-kept": "kept to protect the map's I/O",
    "no-report": "no current report",
    "behind": "not applied yet",
    "apply-failed": "the apply has failed",
    "held": "held by a trial",
    "monitor": "monitor mode",
    "no-map": "no map",
    "map-differs": "the map differs from its configuration",
    "not-reported": "not reported",
    "reports-differ": "changed outside Pathmesh",
}
