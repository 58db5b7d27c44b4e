"""graft.py SOURCE PID TARGET: binds the directory SOURCE of this mount namespace to TARGET in that of process PID.

mount(8) cannot do that. It is a program because a process with threads cannot change its mount namespace.
"""
import ctypes
import os
import sys

OPEN_TREE, MOVE_MOUNT = 428, 429  # The same on x86-64 and arm64. Older C libraries have no functions for them.
AT_FDCWD, OPEN_TREE_CLONE, MOVE_MOUNT_F_EMPTY_PATH, CLONE_NEWNS = -100, 1, 4, 0x20000


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def main(source, pid, target):
    libc = ctypes.CDLL(None, use_errno=True)
    tree = checked(libc.syscall(OPEN_TREE, AT_FDCWD, os.fsencode(source), OPEN_TREE_CLONE))
    checked(libc.setns(os.open(f"/proc/{pid}/ns/mnt", os.O_RDONLY), CLONE_NEWNS))
    checked(libc.syscall(MOVE_MOUNT, tree, b"", AT_FDCWD, os.fsencode(target), MOVE_MOUNT_F_EMPTY_PATH))


if __name__ == "__main__":
    main(*sys.argv[1:])
