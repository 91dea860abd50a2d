"""The `pathmesh audit` command and its output."""
