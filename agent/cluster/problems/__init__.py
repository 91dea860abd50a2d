"""What is wrong now: the one list of problems, which every interface reads."""
