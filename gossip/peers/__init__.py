"""Who is connected, and who is up."""
