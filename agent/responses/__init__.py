"""The types of the API's JSON responses, for the agent, the command line, the OpenAPI document and the dump's schema.

A field is `NotRequired` if it is sent only in some cases, or if the previous release lacks it, because the command line must work with
that release's agent. Fields may be added, but never removed or changed in type. The class names, without the suffix `Json`, and their
docstrings are published in the schemas. The descriptions of the fields are in `descriptions.toml`.

The command line imports these modules only under `TYPE_CHECKING`, so that they do not slow its start.
"""
