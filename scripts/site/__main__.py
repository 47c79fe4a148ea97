"""Builds the manual's site into build/site/html: python -m scripts.site [URL]"""

import sys

from scripts.site.build import ROOT, BrokenSite, build
from scripts.site.contents import read_contents

try:
    site = build(read_contents(ROOT), ROOT / "build/site", *sys.argv[1:2]).relative_to(ROOT)
except BrokenSite as error:
    sys.exit(str(error))
sys.stdout.write(f"To read the site, run: python3 -m http.server -b 127.0.0.1 -d {site}\n")
