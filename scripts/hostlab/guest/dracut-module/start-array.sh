#!/bin/sh
# Hooks are sourced, so the array gets a shell of its own.
/sbin/lab-array
