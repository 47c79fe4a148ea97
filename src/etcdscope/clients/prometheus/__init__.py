"""How to speak with Prometheus, and with what answers like it: Thanos, Mimir, VictoriaMetrics."""
