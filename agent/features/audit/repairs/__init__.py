"""The end of acceptances at a repair. Each node decides for itself, and reports that to the others."""
