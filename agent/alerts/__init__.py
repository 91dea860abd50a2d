"""Alert delivery by mail, webhook and program. The agent imports this package only if its settings specify a destination."""
