"""The table of all problem codes that a node reports, each with its severity, description and hint.

A *code* is the stable name of one kind of problem. A *finding* is one occurrence of it. A *hint* tells the admin what to do.
"""
