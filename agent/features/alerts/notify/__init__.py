"""Delivery to chat and paging services through Apprise, which runs in a short-lived child process and is never loaded by the agent."""
