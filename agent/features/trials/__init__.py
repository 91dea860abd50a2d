"""The checks before a trial, and its verdict. A trial is a change that only the canaries apply, while all other nodes are held."""
