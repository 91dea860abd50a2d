"""The tables that `pathmesh explain` adds to the code table: usual causes and troubleshooting pages."""
