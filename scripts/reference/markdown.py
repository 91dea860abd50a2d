"""Markdown helpers for the generated tables."""

import re


def escape_cell(text: str) -> str:
    """Escape text so that it appears literally in a Markdown table cell."""
    return re.sub(r"([|<*])", r"\\\1", text)
