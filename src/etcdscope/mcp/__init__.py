"""A read-only Model Context Protocol server, through which assistants query etcdscope."""
