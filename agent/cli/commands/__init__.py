"""The `pathmesh` commands, with one module per subject."""
