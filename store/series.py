"""The series of this release: the first two numbers of its version. `CHANGELOG.md` has one section for each."""

SERIES = "0.3"
