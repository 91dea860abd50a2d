"""The files of multipath-tools on this host: rendering them, installing them, and recognizing those that Pathmesh manages."""
