"""The names of LUNs in the table, the JSON and the TSV of `pathmesh matrix`."""

import json

from tests.agent.features.incidents.night import running_night


def names_in_tsv(text):
    header, *records = (line.split("\t") for line in text.splitlines())
    assert header[-1] == "alias"
    return {record[1]: record[-1] for record in records}


def test_all_formats_have_the_same_names():
    with running_night(nodes=1) as night:
        rows = json.loads(night.cluster.run("matrix", "--json").stdout)["resources"]
        assert names_in_tsv(night.cluster.run("matrix", "-o", "tsv").stdout) == {row["id"]: row["alias"] or "" for row in rows}
        in_table = {line.split()[0] for line in night.cluster.run("matrix", "--kind", "multipath.map").stdout.splitlines()[1:]}
    assert "vm-01" in in_table
    assert in_table == {row["alias"] for row in rows if row["kind"] == "multipath.map"}
