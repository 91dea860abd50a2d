"""The mark by which an agent knows that the demo has started it. It changes only the commands that the web page shows."""

import os

DEMO_AGENT_VARIABLE = "PATHMESH_DEMO_AGENT"


def is_demo_agent() -> bool:
    """Return whether this process is an agent of `pathmesh demo`."""
    return DEMO_AGENT_VARIABLE in os.environ
