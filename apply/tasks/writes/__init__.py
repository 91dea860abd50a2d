"""The check before Pathmesh writes to a LUN. `guard` runs it, and the other modules have its rules."""
