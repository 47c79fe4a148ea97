"""`replay`: diagnoses a history, a recording or the past in a Prometheus again."""
