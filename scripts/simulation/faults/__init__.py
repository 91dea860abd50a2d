"""Accidental and Byzantine faults. `FAULTS` maps the name of each fault to its action and its weight."""

from scripts.simulation.faults.accidents import ACCIDENTS
from scripts.simulation.faults.byzantine import TREASON

FAULTS = ACCIDENTS | TREASON
