"""Fuzz targets and a fuzzing driver for the parsers that read untrusted input."""
