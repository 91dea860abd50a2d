"""`pathmesh accept`: one way to accept a problem of the status or a warning of the audit, with the existing kinds of acceptance."""
