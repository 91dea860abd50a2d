"""The host side of Pathmesh: option validation, rendering of multipath.conf, reconciliation with multipathd, health collection."""
