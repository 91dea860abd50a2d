"""Accidental and Byzantine faults. `FAULTS` maps the name of each fault to its action and its weight."""

from scripts.simulation.faults.accidents import ACCIDENTAL_FAULTS
from scripts.simulation.faults.byzantine import BYZANTINE_FAULTS

FAULTS = ACCIDENTAL_FAULTS | BYZANTINE_FAULTS
