"""The icons of a tab that counts what is wrong. They are files, since the page may show no image that it made itself."""

_LOOKS = {"failed": ("#b1231c", "#fff", 3), "degraded": ("#f1bb4e", "#000", 16)}
"""Ground, ink and the radius of the corners: a square and a disc, so that not colour alone tells them apart."""
_COUNTS = {**{str(count): str(count) for count in range(1, 10)}, "many": "9+"}


def counting_icons() -> dict[str, str]:
    """The text of each icon, by its path."""
    return {
        f"icons/{look}-{name}.svg": (
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32"><rect width="32" height="32" rx="{radius}" fill="{ground}"/>'
            f'<text x="16" y="24" text-anchor="middle" font-family="sans-serif" font-size="22" font-weight="700" fill="{ink}">'
            f"{count}</text></svg>"
        )
        for look, (ground, ink, radius) in _LOOKS.items()
        for name, count in _COUNTS.items()
    }
