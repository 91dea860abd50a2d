"""One module per schema revision. Their names sort from oldest to newest."""
