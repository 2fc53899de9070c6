"""Makes gRPC calls without getting in the way of the application.

    runners -> loop -> connection -> call, http2, protocol, sockets, trust

The logic of the client consists of generators, which yield whenever they wait (`steps`). A `loop` runs them,
and owns their connections. Three rules keep the client from hanging its program:

- One thread at a time uses a loop, and others reach it only through atomic operations. So a signal handler
  never needs a mutex that the interrupted code holds.
- Every loop belongs to one process. A fork waits for nothing, and the child starts without any.
- A short blocking call runs in the thread of its caller, so it also works while the interpreter exits.
"""
