"""Waits for the native calls without getting in the way of the application.

A call rings a bell, which is a pipe. A blocking caller has a bell of its own, and an event loop has one for
all of its tasks. Signal handlers may use the client at any point, so nothing here takes a mutex.
"""
