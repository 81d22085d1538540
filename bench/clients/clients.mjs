// Increments a key repeatedly with the given client until stdin closes. Usage: clients.mjs CLIENT HOST:PORT KEY
// PAUSE_MS
import Redis from 'ioredis'
import { createClient } from 'redis'

const [name, address, key, pause] = process.argv.slice(2)
const [host, port] = address.split(':')

let client
if (name === 'redis') {
  client = createClient({ url: `redis://${address}` })
  client.on('error', () => {}) // without this, it throws them
  await client.connect()
} else {
  client = new Redis(Number(port), host)
  client.on('error', () => {})
}

let ended = false
process.stdin.on('end', () => { ended = true }).resume()
while (!ended) {
  const begin = performance.now()
  const outcome = {}
  try {
    outcome.number = Number(await client.incr(key))
  } catch (error) {
    outcome.error = error.message || String(error)
  }
  outcome.millis = performance.now() - begin
  console.log(JSON.stringify(outcome))
  await new Promise(resolve => outcome.error ? setTimeout(resolve, Number(pause)) : setImmediate(resolve))
}
process.exit(0)
