"""The reconciler, which applies the desired configuration to this host as a journaled, all-or-nothing transaction."""
