"""Favicons that show the number of problems. They are served as files because the page may not display images that it generates."""

_STYLES = {"failed": ("#b1231c", "#fff", 3), "degraded": ("#f1bb4e", "#000", 16)}
"""Background colour, text colour and corner radius per state. One is a square and one a disc, so they differ in more than colour."""
_COUNTS = {**{str(count): str(count) for count in range(1, 10)}, "many": "9+"}


def badge_icons() -> dict[str, str]:
    """Return the SVG source of each icon, by path."""
    return {
        f"icons/{state}-{name}.svg": (
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32"><rect width="32" height="32" rx="{radius}" fill="{background}"/>'
            f'<text x="16" y="24" text-anchor="middle" font-family="sans-serif" font-size="22" font-weight="700" fill="{foreground}">'
            f"{count}</text></svg>"
        )
        for state, (background, foreground, radius) in _STYLES.items()
        for name, count in _COUNTS.items()
    }
