#!/usr/bin/env bash
# The page of limits (scripts/checks/limits_page.py); links, names of pages and programs in documents (scripts/checks/check_docs.py).
# With --write, that page is written, and programs are put into the documents.
set -euo pipefail
cd "$(dirname "$0")/.."
python3 -B scripts/checks/limits_page.py "$@"
exec python3 -B scripts/checks/check_docs.py "$@"
