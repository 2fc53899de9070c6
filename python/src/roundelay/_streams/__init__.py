"""Streams of messages, which continue across restarts of their agent.

A thread of the stream reads from the agent, so an interruption of the application never ends a call.

    link -> rumors or order -> inbox -> the application
                                 |
                              bookmark -> place

`feed` joins these parts. The last two exist only for a named subscription.
"""
