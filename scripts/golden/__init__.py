"""Generators of golden files: data in this version's formats, kept permanently so that later versions can prove they still read it."""
