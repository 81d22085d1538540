// Increments a key repeatedly with the given client until stdin closes. Usage: clients.mjs CLIENT HOST:PORT KEY
// PAUSE_MS. The client ioredis-pipelines sends a GET and 20 increments at a time. With the suffix -concurrent, redis or
// ioredis sends increments at random intervals, and with -waiting it also waits for each reply.
import Redis from 'ioredis'
import { createClient } from 'redis'

const [name, address, key, pause] = process.argv.slice(2)
const [library, mode] = name.split('-')
const [host, port] = address.split(':')

let client
if (library === 'redis') {
  client = createClient({ url: `redis://${address}` })
  client.on('error', () => {}) // without this, it throws them
  await client.connect()
} else {
  client = new Redis(Number(port), host)
  client.on('error', () => {})
}

let ended = false
process.stdin.on('end', () => { ended = true }).resume()
while (!ended && name === 'ioredis-pipelines') {
  const pipeline = client.pipeline().get(key)
  for (let i = 0; i < 20; i++) pipeline.incr(key)
  for (const [error, number] of (await pipeline.exec()).slice(1)) {
    console.log(JSON.stringify(error ? { error: error.message || String(error) } : { number }))
  }
  await new Promise(resolve => setTimeout(resolve, Number(pause)))
}

async function increment() {
  const begin = performance.now()
  const outcome = {}
  try {
    outcome.number = Number(await client.incr(key))
  } catch (error) {
    outcome.error = error.message || String(error)
  }
  outcome.millis = performance.now() - begin
  console.log(JSON.stringify(outcome))
  return outcome
}

const requestGapMillis = 20
const calls = []
while (!ended && (mode === 'concurrent' || mode === 'waiting')) {
  calls.push(increment())
  if (mode === 'waiting') await calls.pop()
  await new Promise(resolve => setTimeout(resolve, Math.random() * 2 * requestGapMillis))
}
await Promise.all(calls)

while (!ended) {
  const outcome = await increment()
  await new Promise(resolve => outcome.error ? setTimeout(resolve, Number(pause)) : setImmediate(resolve))
}
process.exit(0)
