// A client that writes and reads as fast as it can, until it is killed. Its number chooses the size of its records.
import { randomBytes } from 'node:crypto'
import { bytes, createClient } from '../../dist/client/node.js'

const [bootstrap, name, number] = process.argv.slice(2) as [string, string, string]
const valueBytes = [1_000, 100, 50_000][Number(number) % 3]!
const values = Array.from({ length: 4_000_000 / valueBytes }, () => ({ value: randomBytes(valueBytes) }))
const topic = createClient({ bootstrap, log: null }).topic(name, { value: bytes() })
process.on('disconnect', () => process.exit())

topic.consume(`group-${number}`, () => {}).done.catch(() => {})
await Promise.all(Array.from({ length: 4 }, keepSending))

async function keepSending(): Promise<never> {
  for (;;) await topic.sendAll(values).catch(() => {})
}
