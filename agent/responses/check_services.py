"""The check by cause, for monitoring systems that need a fixed set of services."""

from agent.responses.service import CheckResultJson


class ServiceCheckJson(CheckResultJson):
    """The problems of one part of the SAN, node, LUN, subsystem or storage, or those of the cluster that belong to none of them."""

    id: str
    name: str


class ServicesCheckJson(CheckResultJson):
    """The overall result, and the services. Each problem determines the status of exactly one service."""

    services: list[ServiceCheckJson]
