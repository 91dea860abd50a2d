"""The causes of failed and sick paths."""
