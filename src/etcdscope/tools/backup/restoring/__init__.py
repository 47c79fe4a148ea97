"""`backup restore` and `backup confirm`: the plan of a restore, and whether it has worked."""
