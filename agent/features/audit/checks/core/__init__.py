"""The run of a check: its objects, the layers that it reports, and the folding of its results."""
