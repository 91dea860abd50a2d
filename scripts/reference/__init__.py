"""Generators of the reference pages. Run `python -m scripts.reference` to regenerate all of them."""
