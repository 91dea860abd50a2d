"""The output of the command line: tables, colours and problems."""
