"""The counts and the lists of harmed guests, if the nodes' reports omit some."""

from agent.cluster.diagnosis.grouped.harm import MAX_GUESTS, HarmedGuests


def report(*ids, omitted=0):
    return {"running": [{"type": "vm", "id": number, "name": None} for number in ids], "omitted": omitted, "complete": True}


def test_a_guest_that_may_have_lost_its_disk_is_not_listed_with_fewer_paths():
    guests = HarmedGuests()
    guests.add("no-disk", {"n1": report(1, omitted=1)})
    guests.add("fewer-paths", {"n1": report(2, omitted=2), "n2": report(4), "n3": None})
    assert [(guest["id"], guest["harm"]) for guest in guests.listed] == [(1, "no-disk"), (4, "fewer-paths")]
    assert (guests.count("no-disk"), guests.count("fewer-paths"), guests.omitted) == (2, 2, 2)


def test_the_counts_include_the_guests_beyond_the_list():
    guests = HarmedGuests()
    guests.add("no-disk", {f"n{number}": report(number) for number in range(MAX_GUESTS + 5)})
    assert (len(guests.listed), guests.omitted, guests.count("no-disk")) == (MAX_GUESTS, 5, MAX_GUESTS + 5)
