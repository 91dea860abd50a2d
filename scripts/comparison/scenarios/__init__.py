"""The scenarios that both trees play. `catalogue` lists them."""
