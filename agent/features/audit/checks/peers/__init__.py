"""The checks that the nodes agree."""
