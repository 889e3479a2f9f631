"""Builds images of tests/applications/images by name, once, and prints where their parts are, as JSON."""

import json
import os
import sys

from image import build
from layer import CACHE

os.umask(0o022)
images = {name: build(name).describe() for name in sys.argv[1:]}
json.dump({"cache": str(CACHE), "images": images}, sys.stdout)
