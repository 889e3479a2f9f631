#!/bin/sh
# One worker fetches the result of the other.
timeout 15 python - <<'PY'
import os
from distributed import Client

with Client(os.environ["HOST"] + ":8786", timeout=5) as client:
    first, second, *_ = client.nthreads()
    data = client.submit(os.urandom, 100000, workers=[first], pure=False)
    assert client.submit(len, data, workers=[second]).result() == 100000
PY
