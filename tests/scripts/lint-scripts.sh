#!/bin/sh
# Lints the shell, Python and JavaScript files, and checks the types of those outside tests/, and of the console's
# checks. Called by `make verify`.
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
# Debian's Selenium has types for only some of its functions.
mypy --strict --allow-untyped-calls --no-warn-return-any --cache-dir /dev/null \
    tests/browser/everything.py tests/browser/walk.py tests/browser/console

# Debian's ESLint cannot parse the page's JavaScript. tsc checks the files that ask for it, and reads what they import.
tools=target/javascript
mkdir -p "$tools"
cp tests/scripts/javascript/* "$tools"
npm install --prefix "$tools" --no-package-lock --engine-strict --ignore-scripts --no-audit --no-fund --prefer-offline --loglevel error >/dev/null
scripts js | xargs -r "$tools/node_modules/.bin/eslint" --config "$tools/eslint.config.js" --max-warnings 0
unchecked=$(scripts js | grep -v '^tests/' | xargs -r grep -Lx '// @ts-check' || true)
if [ -n "$unchecked" ]; then
    echo "lint-scripts: add the line \"// @ts-check\" to $unchecked" >&2
    exit 1
fi
scripts js | grep -v '^tests/' | xargs -r "$tools/node_modules/.bin/tsc" --allowJs --strict --noEmit --skipDefaultLibCheck \
    --target es2023 --module preserve client/console/page/types.d.ts
