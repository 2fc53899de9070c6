"""Streams of messages, which continue across restarts of their agent.

One thread reads all streams from their agents, so an interruption of the application never ends a call.

    link -> rumors or order -> inbox -> the application
                                 |
                              bookmark -> place -> journal

`feed` joins these parts. The last three exist only for a named subscription. `history` and `ledger` keep what
a stream needs to notice that its group was replaced or restored.
"""
