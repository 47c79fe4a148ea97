"""The CPU and memory of each command and each route, on a usual input and on a larger one."""
