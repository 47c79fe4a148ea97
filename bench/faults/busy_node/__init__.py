"""A member on a busy node: is the resource right, and the culprit?"""
