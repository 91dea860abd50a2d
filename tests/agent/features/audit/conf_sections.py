"""Sections of a host's own multipath.conf."""

WWID = "3600c0ff0003a11112222333301000000"


def section(name, *lines):
    return "\n".join([f"{name} {{", *lines, "}\n"])


def device(vendor, product, setting="no_path_retry 18"):
    return section("devices", section("device", f'vendor "{vendor}"', f'product "{product}"', setting))
