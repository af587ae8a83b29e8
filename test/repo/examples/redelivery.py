"""Runs Python code for redelivery.slow.test.ts. Reads [code, time in ms] from each line, and prints the error or null."""

import json
import sys
from datetime import datetime, timezone

from raftally import Client

for line in sys.stdin:
    code, time_ms = json.loads(line)
    now = datetime.fromtimestamp(time_ms / 1000, timezone.utc)
    with Client(timeout=60, attempt_timeout=30) as client:
        try:
            exec(code, {"raftally": client, "now": now})
            print("null", flush=True)
        except Exception as error:
            print(json.dumps(repr(error)), flush=True)
