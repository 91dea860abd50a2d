"""The storages and running guests that a LUN's problems affect: `collect` builds their JSON form, and `text` describes it."""
