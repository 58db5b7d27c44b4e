"""Small applications on real frameworks, which connect as docs/clients.md and docs/pooled-route.md say.

Each creates the table $TABLE and adds a column, with its framework's migrations if there are any. Then the workers 0
and 1 make requests: $BURST without a pause, and the others $PAUSE_MS apart. A request commits a row, reads it back with
differing statements, and calls server(WORKER). No request is repeated. The output has these lines:

    wrote ID            a commit was acknowledged
    ok WORKER ADDRESS   the answers were right, and this server gave the last one
    wrong WORKER TEXT   an answer was wrong
    error WORKER TEXT   the request failed
"""
