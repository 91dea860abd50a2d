"""The single file and the archive that contain their own Python: their build and their checks."""
