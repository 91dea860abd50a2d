"""The supported options: their tables, their value types, and the parsing of WWIDs, portals and regular expressions.

An *option* is a setting in Pathmesh's configuration. A *keyword* is its name in multipath.conf. Its *scope* is the kind of section
that accepts it.
"""
