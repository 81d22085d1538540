#!/usr/bin/env python3
"""Measures kvd with a large store, on Linux. docs/performance.md has the results.

    large-store.py KVD heap                 fill a bbolt store with 2 GiB, snapshot it, and add a member
    large-store.py KVD delete btree|bbolt   delete a million keys while another client writes

Replicas listen on loopback ports from $PORT (default 21500) and keep their data under $TMPDIR.
"""
import concurrent.futures, http.client, json, os, re, socket, subprocess, sys, tempfile, threading, time

KVD, PORT, MIB = sys.argv[1], int(os.environ.get("PORT", 21500)), 1 << 20
processes = []


def start(root, n, engine, *flags):
    log = open(f"{root}/{n}.log", "w")
    processes.append(subprocess.Popen(
        [KVD, "start", f"--id={n}", f"--dir={root}/{n}", f"--engine={engine}",
         f"--member={n}=127.0.0.1:{PORT + n},127.0.0.1:{PORT + 10 + n}", *flags],
        stderr=log, env={**os.environ, "GODEBUG": "gctrace=1"}))
    while ask(n, "GET", "/readyz")[0] != 200:
        if processes[-1].poll() is not None:
            sys.exit(open(log.name).read())
        time.sleep(0.5)


def ask(n, method, path, body=None):
    c = http.client.HTTPConnection("127.0.0.1", PORT + 10 + n, timeout=900)
    try:
        c.request(method, path, body)
        r = c.getresponse()
        return r.status, r.read()
    except OSError:
        return 0, b""
    finally:
        c.close()


def must(n, method, path, body=None):
    """Repeats a request while the replica is busy."""
    while (r := ask(n, method, path, body))[0] in (429, 503, 504):
        time.sleep(0.1)
    if r[0] != 200:
        sys.exit(f"{method} {path}: {r}")
    return r[1]


def disk(path):
    return int(subprocess.run(["du", "-sm", path], capture_output=True).stdout.split()[0])


def heap(root):
    start(root, 1, "bbolt")
    count, noise = 8192, os.urandom(16 << 10)
    value = lambda i: (noise[i:] + noise[:i]).ljust(256 << 10, b"x")  # compressible, to spare the disk
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        for i, _ in enumerate(pool.map(lambda i: must(1, "PUT", "/v1/kv/%05d" % i, value(i)), range(count))):
            if i % 1024 == 1023:
                print((i + 1) // 4, "MiB stored", flush=True)
    must(1, "POST", "/v1/snapshot")
    start(root, 2, "bbolt", f"--join=127.0.0.1:{PORT + 11}")
    assert json.loads(must(2, "GET", "/v1/status"))["keys"] == count
    assert must(2, "GET", "/v1/kv/08000?consistency=stale") == value(8000)
    for n in 1, 2:
        cycles = re.findall(r"(\d+)->(\d+)->(\d+) MB", open(f"{root}/{n}.log").read())
        peak, live = (max(int(c[i]) for c in cycles) for i in (1, 2))
        print(f"replica {n}: heap at most {peak} MiB, of which {live} MiB live; {disk(f'{root}/{n}')} MiB on disk")


def delete(root, engine):
    start(root, 1, engine, f"--listen-redis=127.0.0.1:{PORT + 21}")
    c = socket.create_connection(("127.0.0.1", PORT + 21))
    replies, value = c.makefile("rb"), lambda: os.urandom(50).hex().encode()
    for first in range(0, 1_000_000, 500):
        batch = b"".join(b"SET old/%09d %s\r\n" % (i, value()) for i in range(first, first + 500))
        while c.sendall(batch) or [replies.readline() for _ in range(500)].count(b"+OK\r\n") < 500:
            time.sleep(0.1)

    def write(seconds):
        waits, end = [], time.monotonic() + seconds
        while (began := time.monotonic()) < end:
            c.sendall(b"SET other x\r\n")
            assert replies.readline() == b"+OK\r\n"
            waits.append(time.monotonic() - began)
            time.sleep(0.002)
        return f"{len(waits)} writes, the slowest {max(waits) * 1000:.0f} ms; {disk(root + '/1')} MiB on disk"

    print("before:", write(15))
    deletion = threading.Timer(1, lambda: print("deleted:", must(1, "DELETE", "/v1/scan?prefix=old/").decode().strip()))
    deletion.start()
    print("during and after:", write(15))
    deletion.join()


with tempfile.TemporaryDirectory() as root:
    began = time.monotonic()
    try:
        {"heap": heap, "delete": delete}[sys.argv[2]](root, *sys.argv[3:])
    finally:
        for p in processes:
            p.kill()
            p.wait()
    cpu = os.times()
    print(f"{time.monotonic() - began:.0f} s, {cpu.children_user + cpu.children_system:.0f} s of CPU in kvd;",
          "load average %.1f" % os.getloadavg()[0])
