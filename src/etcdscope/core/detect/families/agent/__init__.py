"""etcdscope's own problems and blind spots."""
