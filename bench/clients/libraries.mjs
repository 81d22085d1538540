// node libraries.mjs LIBRARY ADDRESS checks one library against the Redis server at ADDRESS, whose store is empty.
import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { createClient } from "redis";

const [library, address] = process.argv.slice(2);
const url = `redis://${address}`;
const ioredis = new Redis(url);
const times = (n, f) => Promise.all(Array.from({ length: n }, (_, i) => f(i)));

// Several clients acquire, extend and release one lock, which never has two holders.
async function checkLock(acquire) {
  let holders = 0;
  await times(4, async () => {
    for (let round = 0; round < 2; round++) {
      const { extend, release } = await acquire();
      assert.equal(++holders, 1);
      await extend();
      holders--;
      await release();
    }
  });
  assert.equal(await ioredis.dbsize(), 0);
}

// Exactly 20 of 50 simultaneous requests are allowed.
async function checkQuota(allow) {
  assert.equal((await times(50, allow)).filter(Boolean).length, 20);
}

// clear() removes 10,000 keys.
async function checkClear(set, clear) {
  await set("first");
  for (let page = 0; page < 10; page++) {
    await times(page ? 1000 : 999, (i) => set(`${page}-${i}`.padEnd(32, "x")));
  }
  assert.equal(await ioredis.dbsize(), 10_000);
  await clear();
  assert.equal(await ioredis.dbsize(), 0);
}

async function newKeyv() {
  const [{ Keyv }, { default: KeyvRedis }] = await Promise.all([import("keyv"), import("@keyv/redis")]);
  return new Keyv(new KeyvRedis(url)).on("error", assert.ifError);
}

async function checkSemaphore(make) {
  const locks = await import("redis-semaphore");
  await checkLock(async () => {
    const lock = make(locks);
    await lock.acquire();
    return { extend: () => ioredis.ping(), release: () => lock.release() };
  });
}

const checks = {
  async redlock() {
    const { default: Redlock } = await import("redlock");
    const locks = new Redlock([ioredis]);
    await checkLock(async () => {
      const lock = await locks.lock("lock", 60_000);
      return { extend: () => lock.extend(60_000), release: () => lock.unlock() };
    });
  },
  "redis-semaphore Mutex": () => checkSemaphore(({ Mutex }) => new Mutex(ioredis, "lock")),
  "redis-semaphore Semaphore": () => checkSemaphore(({ Semaphore }) => new Semaphore(ioredis, "lock", 1)),
  async "rate-limiter-flexible"() {
    const { RateLimiterRedis } = await import("rate-limiter-flexible");
    const limiter = new RateLimiterRedis({ storeClient: ioredis, points: 20, duration: 3600 });
    await checkQuota(() => limiter.consume("user").then(() => true, (refusal) => assert.ok(!(refusal instanceof Error), refusal)));
    assert.equal((await limiter.get("user")).consumedPoints, 50);
    await limiter.block("other", 60);
    assert.ok(await limiter.delete("user"));
  },
  async "rate-limit-redis"() {
    const { RedisStore } = await import("rate-limit-redis");
    const client = await createClient({ url }).connect();
    const store = new RedisStore({ sendCommand: (...args) => client.sendCommand(args) });
    await store.init({ windowMs: 3_600_000 });
    await checkQuota(async () => (await store.increment("user")).totalHits <= 20);
    await client.scriptFlush();
    await store.decrement("user");
    assert.equal((await store.get("user")).totalHits, 49);
  },
  async keyv() {
    const cache = await newKeyv();
    await checkClear((key) => cache.set(key, "value"), () => cache.clear());
  },
  async "cache-manager"() {
    const { createCache } = await import("cache-manager");
    const cache = createCache({ stores: [await newKeyv()] });
    await checkClear((key) => cache.set(key, "value", 3_600_000), () => cache.clear());
  },
  async "connect-redis"() {
    const { RedisStore } = await import("connect-redis");
    const store = new RedisStore({ client: await createClient({ url }).connect() });
    await checkClear((id) => store.set(id, { cookie: {} }), async () => {
      assert.equal((await store.all()).length, 10_000);
      await store.clear();
    });
  },
};

await checks[library]();
process.exit(0);
