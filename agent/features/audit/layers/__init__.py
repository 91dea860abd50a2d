"""The walk from each user of a LUN down to the wire, which requires evidence that the next boot restores every layer."""
