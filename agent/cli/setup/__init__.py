"""Steps that `init` and `join` share: choosing the node's address, describing the effect on its maps, and starting its agent."""
