"""Undoes what terminals, chats and other programs do to a text."""
