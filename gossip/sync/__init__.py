"""Dissemination of edits and health: push, anti-entropy, causal delivery, commits and quotas.

*Push* sends a change immediately. *Anti-entropy* catches up periodically: nodes exchange a *digest* (a summary of what they have)
and answer with a *delta* (what the other lacks).
"""
