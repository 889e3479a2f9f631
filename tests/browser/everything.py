"""Every page and every change of the console, on three managers. `make console` runs it.

The checks are in `console/`. ONLY picks those whose names, such as `console.logs.Logs.test_a_search…`, have one of its
comma-separated parts.
"""

import os
import unittest

from console import scene

# The first ones expect the scene as it was set up, and the last ones disturb the cluster.
MODULES = ["pages", "logs", "addresses", "lists", "limited", "measurements", "dialogs", "inputs", "outcomes", "repairs",
           "connections", "outage", "speed"]

scene.set_up()
picked = [f"-k{part}" for part in os.environ.get("ONLY", "").split(",") if part]
unittest.main(module=None, argv=["everything", "-v", *picked, *(f"console.{name}" for name in MODULES)])
