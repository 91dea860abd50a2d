"""Files that hold too much: refused by a look at the text, with the place where it becomes too much."""

import time

import pytest

from apply.config.importing.size_limits import check_size
from store.errors import UsageError
from store.limits import limit


def conf(count: int, *, repeated: int = 1) -> str:
    blocks = (f"\tmultipath {{\n\t\twwid 3600{n // repeated:028x}\n\t}}\n" for n in range(count))
    return f"multipaths {{\n{''.join(blocks)}}}\n"


def test_as_many_luns_as_there_may_be_are_read() -> None:
    check_size(conf(limit("wwid_sections")))
    check_size(conf(2 * limit("wwid_sections"), repeated=2))
    check_size("".join(f"wwid: 3600{n:028x}\n\n" for n in range(limit("wwid_sections"))))


def test_one_more_is_refused_with_its_line_and_at_once() -> None:
    text = conf(50_000)
    begun = time.process_time()
    with pytest.raises(UsageError, match=r"^line 12291: more than 4096 LUNs; '36000+1000' is the first") as caught:
        check_size(text)
    assert caught.value.code == "too-many-luns" and time.process_time() - begun < 0.5


def test_sections_of_our_own_format_are_counted_too() -> None:
    with pytest.raises(UsageError, match=r"^line 8193: more than 4096 LUNs"):
        check_size("".join(f"wwid: 3600{n:028x}\n\n" for n in range(limit("wwid_sections") + 1)))


def test_a_file_of_endless_lines_is_refused() -> None:
    check_size("#\n" * limit("import_lines"))
    with pytest.raises(UsageError, match="131,073 lines") as caught:
        check_size("#\n" * (limit("import_lines") + 1))
    assert caught.value.code == "file-too-long"
