"""The derivation of multipath map cells: their state, reasons and detail."""
