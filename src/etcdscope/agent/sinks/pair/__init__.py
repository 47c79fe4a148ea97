"""Two agents that monitor the same clusters, and send each chat message once.

Both queue every message, as if they were alone. Each reads the other's notification log, and skips
a message only if that log proves that the chat has it. Every failure therefore makes a duplicate.
"""
