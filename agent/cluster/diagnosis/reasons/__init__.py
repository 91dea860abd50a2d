"""The reasons that nodes report for their down paths, and the next step that follows from them."""
