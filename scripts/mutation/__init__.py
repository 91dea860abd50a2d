"""Mutation testing of the guards, behind `./scripts/mutants`. Start at `cli`.

The modules under test are imported once, with a switch around each condition (`switches`). The tests are collected once, and each run
of some of them is a fork of that process (`forks`). `search` decides which tests run with which condition switched off.

mutmut and Cosmic Ray have no operator that makes a condition false. They also select tests by function or not at all, and a guard's
function is reached by hundreds of tests for which the guard does nothing.
"""
