"""The codes of the checks of `pathmesh audit`, by subject."""
