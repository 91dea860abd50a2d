"""The drills, grouped by the component that fails. Each is a function that asserts its guarantee and returns what it observed."""
