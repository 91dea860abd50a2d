"""The text screens of `status`, `matrix` and `lun show`."""
