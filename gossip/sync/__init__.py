"""Dissemination of edits and health: push, anti-entropy, causal delivery, commits and quotas."""
