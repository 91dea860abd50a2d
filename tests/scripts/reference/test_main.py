"""Consistency of the generated documents with the code."""

import pytest

from scripts.reference.__main__ import DOCUMENTS, ROOT


@pytest.mark.parametrize("name", DOCUMENTS)
def test_a_document_is_up_to_date(name: str) -> None:
    assert (ROOT / name).read_text(encoding="utf-8") == DOCUMENTS[name](), "run .venv/bin/python -m scripts.reference"
