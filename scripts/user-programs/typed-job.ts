// A service with a typed topic, a worker and dead letters. `scripts/try-package.mjs` compiles it against the installed package.
import { deepStrictEqual } from 'node:assert'
import { pino } from 'pino'
import { createClient, json, PermanentError } from 'vltava/client'
import { z } from 'zod'

const Order = z.object({ customer: z.string(), cents: z.number().int() })
const order = { customer: 'ada', cents: 100 }
const batch = [
  { customer: 'bob', cents: -1 },
  { customer: 'eva', cents: 300 },
]
const outcomes: string[] = []

let finish = (): void => {}
const finished = new Promise<void>((resolve) => {
  finish = resolve
})
function report(outcome: string): void {
  if (outcomes.push(outcome) === 4) finish()
}

await using client = createClient({ bootstrap: process.argv[2]!, log: pino() })
const orders = client.topic('orders', { value: json(Order) })
await orders.create({ partitions: 6, retention: '7d', ifNotExists: true })
await orders.send(order, { key: order.customer, headers: { source: 'web' } })
await orders.sendAll(batch.map((value) => ({ value, key: value.customer })))

const worker = orders.consume(
  'billing',
  async ({ value, key, headers, attempt, signal }) => {
    if (value.cents < 0) throw new PermanentError('negative amount')
    signal.throwIfAborted()
    if (key === 'eva' && attempt === 1) await Promise.reject(new Error('busy'))
    report(`${key} paid ${value.cents} by ${headers['source'] ?? 'batch'} in attempt ${attempt}`)
  },
  {
    from: 'beginning',
    concurrency: 8,
    retry: { attempts: 5, backoff: '1s' },
    deadLetter: true,
    onError: (error, { action }) => report(`${String(error)}: ${action}`),
  },
)
await Promise.race([finished, worker.done])
await worker.close()
deepStrictEqual(outcomes.sort(), [
  'Error: busy: retry',
  'PermanentError: negative amount: dead-letter',
  'ada paid 100 by web in attempt 1',
  'eva paid 300 by batch in attempt 2',
])

const amounts: number[] = []
for await (const { value } of orders.records({ from: 'beginning' }))
  if (amounts.push(value.cents) === 3) break
deepStrictEqual(new Set(amounts), new Set([100, -1, 300]))

const failed: unknown[] = []
const deadLetters = client.topic('dlq.orders.billing', { value: json(Order) })
for await (const { value } of deadLetters.records({ follow: false })) failed.push(value)
deepStrictEqual(failed, [batch[0]])
console.log('the typed job is done')
