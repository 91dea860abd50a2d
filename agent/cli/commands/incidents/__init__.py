"""The `pathmesh incidents` commands, and the times and filters that `pathmesh events` shares with them."""
