"""Fibre Channel in the lab: host guests and an array guest on two fabrics of software FCoE."""
