"""The Alembic entry point. It runs the migrations on the connection that `store.database.upgrade` provides."""

from alembic import context

from store.database.schema import metadata

context.configure(connection=context.config.attributes["connection"], target_metadata=metadata, render_as_batch=True)
with context.begin_transaction():
    context.run_migrations()
