"""What a node remembers about its own earlier reports (`apply.cells.remembered`)."""
