// Writes a temperature every half second until you press Ctrl+C.
import { setTimeout as sleep } from 'node:timers/promises'
import { createClient, json } from 'vltava/client'

const SENSORS = ['kitchen', 'cellar', 'attic']

const client = createClient({ bootstrap: process.env.VLTAVA_BOOTSTRAP ?? '127.0.0.1:7101' })
const temperatures = client.topic('temperatures', { value: json() })
await temperatures.create({ partitions: 1, retention: '1h', ifNotExists: true })
console.log('Writing to the topic "temperatures". Press Ctrl+C to stop.')

for (let count = 0; ; count++) {
  const celsius = Math.round(150 + Math.random() * 100) / 10
  await temperatures.send({ celsius }, { key: SENSORS[count % SENSORS.length] })
  await sleep(500)
}
