"""Problems as a person counts them: `attribution` groups the findings, `problem` describes a group, and `listing` is the entry point."""
