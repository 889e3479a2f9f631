#!/bin/sh
# Lints the shell and Python scripts, and checks the types of Python outside tests/. Called by `make verify`.
set -eu
cd "$(dirname "$0")/../.."

# The files of a release are recordings, and never change.
scripts() {
    git ls-files --cached --others --exclude-standard "*.$1" | grep -v '^tests/released/v[0-9]' |
        grep -vxFf tests/scripts/unlinted-scripts.txt || true
}

scripts sh | xargs -r shellcheck --shell sh --external-sources
scripts py | xargs -r flake8 --max-line-length 120 --extend-ignore E203
scripts py | grep -v '^tests/' | xargs -r mypy --strict --cache-dir /dev/null
if [ -n "$(scripts js)" ]; then
    echo "lint-scripts: add ESLint and tsc here, for $(scripts js)" >&2
    exit 1
fi
