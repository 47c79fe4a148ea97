"""Stands in for a Slack channel in docs/tutorial.md: prints the messages that it receives.

python scripts/pager.py 2391
"""

import argparse
import html
import json
import sys
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer


class Channel(BaseHTTPRequestHandler):
    """An incoming webhook that writes to standard output."""

    def do_POST(self) -> None:
        """Print the title and the details of a message."""
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        (details,) = message["attachments"]
        texts = filter(None, (message["text"], details["text"], details.get("title_link")))
        sys.stdout.write(html.unescape("\n".join(texts)) + "\n\n")
        sys.stdout.flush()
        self.send_response_only(HTTPStatus.OK)
        self.end_headers()


def main() -> None:
    """Listen on loopback until Ctrl-C."""
    parser = argparse.ArgumentParser(description="Print the messages of `etcdscope serve --slack`.")
    parser.add_argument("port", type=int)
    port = parser.parse_args().port
    with HTTPServer(("127.0.0.1", port), Channel) as server, suppress(KeyboardInterrupt):
        sys.stderr.write(f"Waiting for messages on http://127.0.0.1:{port}\n")
        server.serve_forever()


if __name__ == "__main__":
    main()
