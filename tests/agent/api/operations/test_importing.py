"""Importing foreign configuration files through the API."""

import json
from typing import Any

import pytest

WWID = "3624a9370e92ace0b12e941bf000cb4d5"
CONF = f"""\
defaults {{
	polling_interval 10
	user_friendly_names yes
}}
multipaths {{
	multipath {{
		wwid {WWID}
		alias pool
	}}
}}
blacklist {{
	devnode "^ram"
}}
"""


def imported(api: Any, text: str, query: str = "") -> Any:
    answer = api.write("POST", f"/v1/config/import{query}", text)
    assert answer.status == 200, answer
    return answer.json


def test_a_multipath_conf_is_imported(api: Any) -> None:
    assert api.write("POST", "/v1/config/storages", {"id": "san", "type": "multipath"}).status == 200
    dry = imported(api, CONF, "?dry_run=true")
    assert dry["edit"] is None and dry["dry_run"] and "polling-interval" in dry["diff"] and '+\tdevnode "^ram"' in dry["diff"]
    done = imported(api, CONF, "?reason=taken%20over")
    assert done["changed"] == ["defaults", "overrides", f"wwid/{WWID}"] and done["format"] == "multipath.conf"
    assert (done["added"], done["removed"]) == ([f"wwid/{WWID}"], [])
    (note,) = done["notes"]
    assert (note["line"], note["column"], note["code"], note["severity"]) == (3, 2, "pinned-option", "warning")
    assert [s["id"] for s in api.get("/v1/config")["sections"]] == ["global", WWID, "san"]
    assert api.get("/v1/overrides")["text"] == 'blacklist {\n\tdevnode "^ram"\n}\n'
    again = imported(api, CONF)
    assert again["edit"] is None and again["changed"] == []


def test_existing_overrides_are_preserved(api: Any) -> None:
    assert api.write("PUT", "/v1/overrides", "devices {\n}\n", of="/v1/overrides").status == 200
    done = imported(api, CONF)
    assert done["changed"] == ["defaults", "overrides", f"wwid/{WWID}"]
    assert api.get("/v1/overrides")["text"] == 'devices {\n}\nblacklist {\n\tdevnode "^ram"\n}\n'


def test_a_foreign_section_config_is_merged_into_the_configuration(api: Any) -> None:
    imported(api, CONF)
    done = imported(api, f"defaults: anything\n  polling-interval 7\n\nwwid: {WWID}\n  comment x\n")
    assert done["format"] == "section-config" and [note["code"] for note in done["notes"]] == ["import-syntax", "import-keeps"]
    assert done["notes"][0]["line"] == 1 and done["notes"][1]["message"].endswith(f"are kept: {WWID} (alias)")
    assert api.get("/v1/config/defaults")["options"] == {"polling-interval": "7"}
    assert api.get(f"/v1/config/wwids/{WWID}")["options"] == {"alias": "pool", "comment": "x"}


@pytest.mark.parametrize(
    "text",
    [
        f"defaults: global\n\tPolling_Interval 7\n\nwwid: naa.{WWID[1:]}\n\tdisable 0\n",
        json.dumps(
            {"sections": [{"type": "defaults", "options": {"polling_interval": 7}}, {"wwid": WWID.upper(), "options": {"disable": False}}]}
        ),
    ],
    ids=["section-config", "json"],
)
def test_options_that_a_file_does_not_mention_are_kept(api: Any, text: str) -> None:
    imported(api, f"defaults: global\n\tno-path-retry 12\n\tpolling-interval 5\n\nwwid: {WWID}\n\talias pool\n\tdisable 1\n")
    imported(api, text)
    assert api.get("/v1/config/defaults")["options"] == {"no-path-retry": "12", "polling-interval": "7"}
    assert api.get(f"/v1/config/wwids/{WWID}")["options"] == {"alias": "pool"}
    assert imported(api, text)["edit"] is None


def test_a_storage_keeps_its_options_unless_its_type_changes(api: Any) -> None:
    imported(api, "lvm: data\n\tvgname data\n\tshared 1\n")
    imported(api, "lvm: data\n\tnodes n1\n")
    assert api.get("/v1/config/storages/data")["options"] == {"vgname": "data", "shared": "1", "nodes": "n1"}
    [note] = imported(api, "multipath: data\n")["notes"]
    assert note["severity"] == "warning" and note["message"].endswith("loses these options: nodes, shared, vgname")


def test_an_import_is_guarded_like_every_write(api: Any) -> None:
    digest = api.digest()
    imported(api, CONF)
    assert api.ask("POST", "/v1/config/import", CONF, {"if-match": digest}).status == 412
    assert api.ask("POST", "/v1/config/import", CONF).status == 428
    assert api.write("POST", "/v1/config/import", {"a": 1}).status == 415


def test_the_location_of_a_problem_is_reported(api: Any) -> None:
    (problem,) = api.ask("POST", "/v1/overrides/check", "overrides {\n\tno_path_rety 5\n}\n").json["problems"]
    assert (problem["line"], problem["column"], problem["severity"], problem["hint"]) == (2, 2, "warning", "Did you mean no_path_retry?")
    answer = api.write("PUT", "/v1/overrides", "overrides {\n\tprio nosuch\n}\n", of="/v1/overrides")
    assert answer.status == 422 and (answer.json["problems"][0]["line"], answer.json["problems"][0]["column"]) == (2, 7)
    written = api.write("PUT", "/v1/overrides", "overrides {\n\tno_path_retry queue\n}\n", of="/v1/overrides").json
    assert [(w["code"], w["line"]) for w in written["warnings"]] == [("overrides-queueing", 2)]


def test_a_check_considers_the_configuration_too(api: Any) -> None:
    assert api.write("PATCH", "/v1/config/defaults", {"set": {"no-path-retry": "5"}}).status == 200
    (problem,) = api.ask("POST", "/v1/overrides/check", "overrides {\n\tno_path_retry 12\n}\n").json["problems"]
    assert problem["code"] == "overrides-winner" and "'12' takes precedence over '5'" in problem["message"]
    assert api.write("POST", "/v1/config/wwids", {"wwid": WWID}).status == 200
    (problem,) = api.ask("POST", "/v1/overrides/check", 'blacklist {\n\tdevnode ".*"\n}\n').json["problems"]
    assert problem["code"] == "overrides-blacklist" and WWID in problem["message"]


def test_an_import_preserves_sections_that_it_does_not_mention(api: Any) -> None:
    imported(api, CONF)
    other = "3600a098038314353763f505349676e35"
    done = imported(api, f"wwid: {other}\n\talias data2\n")
    assert done["changed"] == [f"wwid/{other}"] and done["format_words"] == "a SectionConfig file"
    assert [note["message"] for note in done["notes"]] == [f"sections that the file does not mention are kept: defaults, {WWID}"]
    done = imported(api, "dir: local\n\tpath /var/lib/vz\n\nlvm: vmdata\n\tvgname vmdata\n\tcontent images\n")
    assert done["changed"] == ["storage/vmdata"] and done["format"] == "storage.cfg"
    assert [note["message"] for note in done["notes"]] == [
        "line 1, column 1: storage local is skipped: Pathmesh does not manage storages of type dir"
    ]


def test_a_json_export_is_accepted(api: Any) -> None:
    imported(api, CONF)
    exported = json.dumps(api.get("/v1/config"))
    assert api.write("PUT", "/v1/config", {"sections": []}).status == 200
    done = imported(api, exported)
    assert done["format"] == "json" and done["changed"] == ["defaults", f"wwid/{WWID}"]


def test_a_refusal_gives_the_location_and_the_detected_format(api: Any) -> None:
    answer = api.write("POST", "/v1/config/import", f"wwid: {WWID}\n\tprio nosuch\n\tfailback never\n")
    assert answer.status == 422 and answer.json["hint"].endswith("The file was read as a SectionConfig file")
    assert [problem["line"] for problem in answer.json["problems"]] == [2, 3]
    answer = api.write("POST", "/v1/config/import", "127.0.0.1 localhost\n")
    assert answer.status == 422 and answer.json["detail"].startswith("the file format is not recognized")
    assert api.write("POST", "/v1/config/import", '{"sections": []}').json["code"] == "no-section"


def test_windows_1252_is_accepted_and_control_characters_are_not(api: Any) -> None:
    imported(api, CONF.replace("alias pool", "alias pool # K\xf6ln").encode("cp1252"))
    foreign = f"wwid: {WWID}\n\tcomment K\xf6ln\n\nwwid: {WWID[:-1]}6\n\tcomment ".encode("cp1252") + b"S\xfcd \x96 Keller\n"
    imported(api, foreign)
    assert [lun["options"].get("comment") for lun in api.get("/v1/config/wwids")["wwids"]] == ["Köln", "Süd – Keller"]
    before = api.digest()
    for text in (b'defaults {\n\tprio "\x01"\n}\n', b"wwid: a\n\talias x#\x01\n"):
        answer = api.write("POST", "/v1/config/import", text)
        assert answer.status == 400 and answer.json["detail"].startswith("line 2, column 8" if b"prio" in text else "line 2, column 10")
    assert api.digest() == before


def test_a_file_names_luns_in_any_notation(api: Any) -> None:
    done = imported(api, f"wwid: naa.{WWID[1:].upper()}\n\talias pool\n")
    assert done["changed"] == [f"wwid/{WWID}"]
    answer = api.write("POST", "/v1/config/import", f"wwid: {WWID}\n\nwwid: 0x{WWID[1:]}\n\tprio x\n")
    assert answer.status == 422 and "are the same LUN" in answer.json["detail"]
    answer = api.write("POST", "/v1/config/import", f"wwid: 0x{WWID[1:]}\n\tprio x\n")
    assert answer.json["problems"][0]["line"] == 2


def test_unusable_aliases_are_refused_with_their_lines(api: Any) -> None:
    answer = api.write("POST", "/v1/config/import", f"mpatha {WWID}\na/b 3600a098038314353763f505349676e35\n")
    assert answer.status == 422 and [problem["line"] for problem in answer.json["problems"]] == [1, 2]


@pytest.mark.parametrize(
    ("line", "code", "reason"), [("mpatha {}", "import-name", "multipathd generated"), ("/{}/", "import-unseen", "no node sees")]
)
def test_a_state_file_without_anything_to_import_is_refused_in_one_sentence(api: Any, line: str, code: str, reason: str) -> None:
    text = "\n".join(line.format(f"{WWID[:-3]}{number:03}") for number in range(300))
    answer = api.write("POST", "/v1/config/import", text)
    assert (answer.status, answer.json["code"], len(answer.json["problems"])) == (422, code, 1)
    assert answer.json["detail"].startswith("there is nothing to import: ") and reason in answer.json["detail"]


UNCLOSED = "multipaths {\n" + f"\tmultipath {{\n\t\twwid {WWID}\n" * 1500


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (UNCLOSED, 32),
        ("devices {\n" + "device {\n" * 1500 + "}\n" * 1501, 17),
        (json.dumps({"text": UNCLOSED}), 32),
    ],
    ids=["unclosed", "closed", "overrides in JSON"],
)
def test_deep_nesting_is_refused_with_the_line(api: Any, text: str, line: int) -> None:
    answer = api.write("POST", "/v1/config/import", text)
    assert answer.json["code"] == "invalid-text" and f"line {line}: " in answer.json["detail"] and "too deeply" in answer.json["detail"]


def test_a_table_from_the_array_admin_is_imported_once(api: Any) -> None:
    table = f"Volume;Capacity;WWN\r\nmail;200 GB;{WWID[1:].upper()}\r\n"
    done = imported(api, table)
    assert (done["format"], done["aliases"]) == ("lun-table", {WWID: "mail"})
    assert done["notes"][0]["message"].endswith("the WWIDs are read from column 3 ('WWN'), and the aliases from column 1 ('Volume')")
    assert imported(api, table)["edit"] is None
    refused = api.write("POST", "/v1/config/import", f"mail,gold,{WWID}\n")
    assert refused.json["code"] == "ambiguous-table" and "read as a list or table of LUNs" in refused.json["hint"]


def test_a_table_without_rows_is_refused_with_the_cause(api: Any) -> None:
    refused = api.write("POST", "/v1/config/import", "Name,WWN,Size\n")
    assert refused.json["code"] == "no-section" and "rows have no WWID" in refused.json["detail"]


@pytest.mark.parametrize(("depth", "cause"), [(500, "not a nested value"), (500_000, "nested too deeply")])
def test_deep_json_is_refused(api: Any, depth: int, cause: str) -> None:
    answer = api.write("POST", "/v1/config/import", '{"sections": [{"type": ' + "[" * depth + "]" * depth + "}]}")
    assert (answer.status, answer.json["code"]) == (422, "invalid-text")
    assert cause in answer.json["detail"]
