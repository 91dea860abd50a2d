"""Protection against emptying the configuration with blank or unrelated input, on every route. Explicit removals still work."""

from typing import Any

import pytest

WWID = "3624a9370e92ace0b12e941bf000cb4d5"
OTHER = "360014050000000100004000800000000"
RULES = 'blacklist {\n\tdevnode "^ram"\n}\n'

BLANK_TEXTS = {
    "empty": "",
    "blank": " \n\t\n",
    "line ends": "\n\n\r\n",
    "comments": "# defaults {\n#\tpolling_interval 10\n# }\n",
    "byte order mark": "\ufeff",
    "byte order mark and comment": "\ufeff# nothing\n",
}
NO_CONFIGURATION = {
    "bindings": f"# Multipath bindings, Version : 1.0\n# alias wwid\nmpatha {WWID}\n",
    "wwids": "# Valid WWIDs:\n/3600140500000000c0000000000000003/\n",
    "JSON": '{"sections": []}',
    "JSON on lines": '{\n  "defaults": {\n    "polling_interval": 10\n  },\n  "multipaths": [\n  ]\n}\n',
    "ini": "[defaults]\npolling_interval = 10\n\n[multipaths]\nalias=x\n",
    "UTF-16 saved once more": "defaults {\n}\n".encode("utf-16").decode("latin-1"),
    "a page": "<!DOCTYPE html>\n<html><body>502 Bad Gateway</body></html>\n",
    "a message": "Error: connection refused\n",
    "settings of services": "passwd: files\ngroup: files\n\nhosts: dns\n",
    "sections of something else": "server {\n\tlisten 80;\n}\n",
}


@pytest.fixture
def filled(api: Any) -> Any:
    changes = [
        {"key": f"wwid/{WWID}", "set": {"alias": "pool"}},
        {"key": f"wwid/{OTHER}"},
        {"key": "defaults", "set": {"no-path-retry": 5}},
    ]
    assert api.write("POST", "/v1/config/edits", {"changes": changes}).status == 200
    assert api.write("PUT", "/v1/overrides", RULES, of="/v1/overrides").status == 200
    return api


def refused(api: Any, method: str, path: str, text: Any, *, of: str = "/v1/config") -> Any:
    """Return the problem document of a refused write, and assert that nothing has changed."""
    before = api.digest("/v1/config"), api.digest("/v1/overrides")
    answer = api.write(method, path, text, of=of)
    assert answer.status in (400, 422), answer
    assert (api.digest("/v1/config"), api.digest("/v1/overrides")) == before
    return answer.json


@pytest.mark.parametrize("text", [*BLANK_TEXTS.values(), *NO_CONFIGURATION.values()], ids=[*BLANK_TEXTS, *NO_CONFIGURATION])
@pytest.mark.parametrize(("method", "path"), [("POST", "/v1/config/import"), ("PUT", "/v1/config"), ("PUT", "/v1/config?dry_run=true")])
def test_a_text_without_a_section_replaces_nothing(filled: Any, method: str, path: str, text: str) -> None:
    refused(filled, method, path, text)


@pytest.mark.parametrize("text", BLANK_TEXTS.values(), ids=BLANK_TEXTS)
def test_overrides_are_not_emptied_by_a_blank_text(filled: Any, text: str) -> None:
    refused(filled, "PUT", "/v1/overrides", text, of="/v1/overrides")


@pytest.mark.parametrize("headers", [{}, {"content-type": "text/plain"}, {"content-type": "application/json"}])
def test_a_put_without_a_body_empties_nothing(filled: Any, headers: dict[str, str]) -> None:
    for path in ("/v1/config", "/v1/overrides"):
        before = filled.digest(path)
        filled.client.request("PUT", path, None, {"if-match": before, **headers})
        response = filled.client.getresponse()
        assert response.read() and response.status in (400, 415, 422)
        assert filled.digest(path) == before
    refused(filled, "PUT", "/v1/config", {})


def test_the_refusal_explains_how_to_empty_deliberately(filled: Any) -> None:
    assert "config apply /dev/null" in refused(filled, "PUT", "/v1/config", "")["hint"]
    assert "overrides clear" in refused(filled, "PUT", "/v1/overrides", "", of="/v1/overrides")["hint"]
    assert "only comments" in refused(filled, "POST", "/v1/config/import", "# x\n")["detail"]


def test_a_bindings_file_gets_a_hint_on_how_to_set_aliases(filled: Any) -> None:
    found = refused(filled, "POST", "/v1/config/import", NO_CONFIGURATION["bindings"])
    assert f"pathmesh lun set {WWID} alias=NAME" in found["hint"]  # mpatha is a name that multipathd generates
    stranger = "3600140500000000c0000000000000003"
    assert f"pathmesh lun add {stranger} --alias x" in refused(filled, "POST", "/v1/config/import", f"x {stranger}\n")["hint"]


def test_explicit_removals_are_applied_and_listed(filled: Any) -> None:
    gone = [{"wwid": OTHER, "alias": None, "becomes": "removed"}, {"wwid": WWID, "alias": "pool", "becomes": "removed"}]
    assert filled.write("PUT", "/v1/config?dry_run=true", {"sections": []}).json["luns"] == gone
    assert filled.write("PUT", "/v1/config", {"sections": []}).json["luns"] == gone
    assert filled.write("DELETE", "/v1/overrides", of="/v1/overrides").status == 200
    assert filled.get("/v1/config")["sections"] == [] and filled.get("/v1/overrides")["text"] == ""


def test_an_empty_document_accepts_an_empty_text(api: Any) -> None:
    assert api.write("PUT", "/v1/config", "").json["edit"] is None
    assert api.write("PUT", "/v1/overrides", "", of="/v1/overrides").json["edit"] is None
    assert api.write("PUT", "/v1/overrides", "# later\n", of="/v1/overrides").status == 200


def test_luns_that_are_disabled_or_changed_are_listed_too(filled: Any) -> None:
    text = f"wwid: {WWID}\n\talias other\n\nwwid: {OTHER}\n\tdisable\n\nwwid: 3600140500000000c0000000000000003\n"
    assert filled.write("PUT", "/v1/config", text).json["luns"] == [
        {"wwid": OTHER, "alias": None, "becomes": "disabled"},
        {"wwid": WWID, "alias": "pool", "becomes": "changed"},
    ]
