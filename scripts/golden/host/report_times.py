"""The record of when each node last reported."""

REPORT_TIMES = {"n1": 1_800_000_000, "n2": 1_799_999_000}
