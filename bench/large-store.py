#!/usr/bin/env python3
"""Measures kvd with a large store, on Linux. docs/performance.md has the results.

    large-store.py KVD join MIB             fill a bbolt store with so many MiB, and add a member under steady writes;
                                            then restart it with a long log, and run the offline commands on that
    large-store.py KVD delete btree|bbolt   delete a million keys while another client writes

waldump must be beside KVD. Replicas listen on loopback ports from $PORT (default 21500) and keep their data under $TMPDIR.
"""
import concurrent.futures, contextlib, http.client, json, os, re, socket, subprocess, sys, tempfile, threading, time

KVD, PORT, MIB = sys.argv[1], int(os.environ.get("PORT", 21500)), 1 << 20
WRITES = 40  # of 256 KiB per second, during a join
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


def join(root, size):
    start(root, 1, "bbolt")
    count, noise = int(size) * 4, os.urandom(16 << 10)
    value = lambda i: (noise[i % len(noise):] + noise[:i % len(noise)]).ljust(256 << 10, b"x")  # compressible, to spare the disk
    put = lambda i: must(1, "PUT", "/v1/kv/%05d" % (i % count), value(i % count))
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(put, range(count)))

    done, writes = threading.Event(), []
    received = set()  # the member's own snapshots are markers, which have no data

    def write_steadily(i):
        if not done.wait(began + i / WRITES - time.monotonic()):
            at = time.monotonic()
            put(i)
            writes.append(time.monotonic() - at)
            with contextlib.suppress(OSError):
                received.update(f.name for f in os.scandir(f"{root}/2/log") if "snapshot" in f.name and f.stat().st_size > MIB)

    status = lambda n: json.loads(must(n, "GET", "/v1/status"))
    filled, began = os.path.getsize(f"{root}/1.log"), time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        pool.map(write_steadily, range(WRITES * 900))
        try:
            start(root, 2, "bbolt", f"--join=127.0.0.1:{PORT + 11}")
            while status(1)["commit"] - status(2)["applied"] > WRITES:
                assert time.monotonic() < began + 900, "the member does not catch up"
                time.sleep(0.5)
        finally:
            done.set()
    took = time.monotonic() - began

    assert status(2)["keys"] == count
    assert must(2, "GET", "/v1/kv/%05d?consistency=stale" % (count - 1)) == value(count - 1)
    logs = open(f"{root}/1.log").read()[filled:], open(f"{root}/2.log").read()
    print(f"{size} MiB: joined in {took:.0f} s; snapshots received: {len(received)};",
          f"{len(writes) // 4} MiB written meanwhile, the slowest write {max(writes):.1f} s")
    for n, log in enumerate(logs, 1):
        print(f"replica {n}: {heap(log)}; {disk(f'{root}/{n}')} MiB on disk")
    offline(root, count, put)


def heap(log):
    cycles = re.findall(r"(\d+)->(\d+)->(\d+) MB", log)
    peak, live = (max((int(c[i]) for c in cycles), default=0) for i in (1, 2))
    return f"heap at most {peak} MiB, of which {live} MiB live"


def stop():
    while processes:
        processes[-1].terminate()
        processes.pop().wait()


def offline(root, count, put):
    def run(what, *command):
        result = subprocess.run(command, capture_output=True, text=True, env={**os.environ, "GODEBUG": "gctrace=1"})
        if result.returncode != 0:
            sys.exit(result.stderr[-2000:])
        print(f"{what}: {heap(result.stderr)}")

    def restart(what):
        start(root, 1, "bbolt", "--retain-snapshots=1", f"--snapshot-dir={root}/snapshots")
        print(f"{what}: {heap(open(f'{root}/1.log').read())}")

    # With retained snapshots, the log grows to the size of the store. The first replica continues alone.
    stop()
    run("refetch", KVD, "refetch", f"--dir={root}/2")
    recover = KVD, "recover", f"--dir={root}/1", "--accept-lost-writes"
    run("recover", *recover)
    restart("the start after it")
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(put, range(count * 3 // 4)))
    print(f"writes: {heap(open(f'{root}/1.log').read())}; {disk(f'{root}/1/log')} MiB of log")

    stop()
    restart("restart")
    stop()
    run("waldump", os.path.join(os.path.dirname(KVD), "waldump"), f"{root}/1")
    run("recover", *recover)
    restart("the start after it")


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
        {"join": join, "delete": delete}[sys.argv[2]](root, *sys.argv[3:])
    finally:
        for p in processes:
            p.kill()
            p.wait()
    cpu = os.times()
    print(f"{time.monotonic() - began:.0f} s, {cpu.children_user + cpu.children_system:.0f} s of CPU in kvd;",
          "load average %.1f" % os.getloadavg()[0])
