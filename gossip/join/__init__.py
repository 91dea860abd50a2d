"""The join protocol: a new node presents a token to an existing member, its sponsor, to be admitted to the cluster."""
