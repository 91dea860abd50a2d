"""The parts that all stages share: the evidence of the nodes, the shape of a check and its results, and common steps."""
