"""Removes the formatting that terminals, chats and other programs add to pasted text."""
