"""The write path: validation of a user's change, its conversion to edits, edit history and acceptance of path changes.

An *edit* is one signed, immutable configuration change. A *draft* is a validated change that is not committed yet. An *acceptance*
is an edit with which an admin declares a change, such as a lost path, to be intended.
"""
