"""Edit history: listing past edits, reverting them and tracking their rollout."""
