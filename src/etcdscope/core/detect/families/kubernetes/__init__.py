"""API servers, nodes and the pods of the control plane."""
