"""The supported options: their tables, their value types, and the parsing of WWIDs, portals and regular expressions.

An *option* is a setting in Pathmesh's configuration. A *keyword* is its name in multipath.conf. Its *scope* is the kind of section
that accepts it.

To add a keyword that is new in multipath-tools, add its option to `PER_MAP` in `apply/options/multipath.py`, and to `_PRECEDENCE` there
if an array's own value should take precedence. Then add the keyword to `apply/syntax/keywords.py`, `apply/simulated/conf/keywords.py` and
`tests/data/multipath_keywords.json`.

To add a storage type, extend `Scope` in `apply/options/option.py`, and `OPTION_TABLES` and `STORAGE_TYPE_INFO` in
`apply/options/tables.py`. If the type has behaviour of its own, also change `apply/config/model.py` and `agent/host/storage`.
"""
