"""Checkers of histories. They need nothing but Python, and know nothing about how a history came about."""
from jepsen.checker import append, cdc, ledger, promises, register

CHECKS = {
    "append": append.check,
    "ledger": ledger.check,
    "register": register.check,
    "bank": promises.check_bank,
    "order": promises.check_order,
    "snapshots": promises.check_snapshots,
    "batches": promises.check_batches,
    "sessions": promises.check_sessions,
    "cdc": cdc.check,
}
TELLING = {"txn": "append", None: "append", "add": "ledger", "write": "register", "cas": "register", "transfer": "bank",
           "advance": "order", "look": "snapshots", "load": "batches", "prepare": "batches", "publish": "cdc"}


def recognize(history):
    """Which of CHECKS it was made for, from what its clients did; None where nothing tells."""
    return next((TELLING[operation.f] for operation in history.operations if operation.f in TELLING), None)
