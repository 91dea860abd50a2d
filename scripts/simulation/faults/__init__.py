"""What goes wrong, by accident or on purpose: each fault by its name, with how often it is chosen."""

from scripts.simulation.faults.accidents import ACCIDENTS
from scripts.simulation.faults.byzantine import TREASON

FAULTS = ACCIDENTS | TREASON
