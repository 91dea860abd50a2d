"""The addresses and the details of the real kernel's loopback interface."""

from ipaddress import ip_interface

from apply.host.network.interfaces import InterfaceDetails, interface_details, local_addresses


def test_the_loopback_address_is_permanent_and_dated():
    [loopback] = [local for local in local_addresses() if local.address == ip_interface("127.0.0.1/8")]
    assert (loopback.interface, loopback.is_leased, loopback.created is None) == ("lo", False, False)


def test_only_an_existing_interface_has_details():
    assert interface_details("lo").macs == ("00:00:00:00:00:00",)
    assert interface_details("no-such-link") == InterfaceDetails()
