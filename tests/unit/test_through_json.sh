#!/bin/bash
# The simulator tells the same stories when its controllers speak JSON (through_json.c): SIM SIM_JSON SCHEDULES
set -euo pipefail
story=$("$1" --verbose --replay "$3")
"$2" --verbose --replay "$3" | diff - <(echo "$story") | head -n 40
