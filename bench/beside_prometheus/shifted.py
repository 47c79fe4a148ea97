"""Runs etcdscope with its polls shifted by a fraction of the scrape interval.

    python -m bench.beside_prometheus.shifted 0.25 serve --endpoints ...

An agent polls at multiples of its intervals on the wall clock. The agents of a run would therefore
all scrape in the same instant, and the members, which share two cores, would answer slowly.
"""

import sys
from itertools import repeat
from unittest.mock import patch

from etcdscope.agent.wiring import watching
from etcdscope.cli import main

if __name__ == "__main__":
    with patch.object(watching, "_PHASES", repeat(float(sys.argv.pop(1)))):
        sys.exit(main())
