"""The files of multipath-tools on this host: rendering them, installing them, and recognizing those that Pathmesh manages.

A *drop-in* is a file in multipath's conf.d. The *allow-list* is the `wwids` file, which lists the LUNs that may become maps. A
*foreign* file is one that Pathmesh did not write.
"""
