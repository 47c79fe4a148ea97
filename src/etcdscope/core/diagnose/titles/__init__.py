"""Words the title of an incident: the effect on users, and then the cause."""
