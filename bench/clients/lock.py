"""Several threads acquire, extend and release one Lock of redis-py. The argument is the server's address."""
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import redis

host, port = sys.argv[1].rsplit(":", 1)
client = redis.Redis(host=host, port=int(port))
holder = threading.Lock()


def work(_):
    lock = client.lock("lock", timeout=60)
    for _ in range(3):
        with lock:
            assert holder.acquire(blocking=False), "two clients hold the lock"
            lock.extend(600)
            assert lock.owned() and client.ttl("lock") > 600
            lock.reacquire()
            holder.release()


with ThreadPoolExecutor(4) as pool:
    list(pool.map(work, range(4)))
assert not client.exists("lock")
