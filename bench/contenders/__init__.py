"""What bench/failover.py compares: a site of three servers (site.py), and whatever manages it (contender.py)."""
