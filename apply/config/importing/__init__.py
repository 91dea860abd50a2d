"""Import of existing files into the configuration: format detection, and one reader for each format."""
