"""`report`: a period or one incident from the history, as a document."""
