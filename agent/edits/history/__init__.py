"""The history of configuration edits, their reversal and their rollout."""
