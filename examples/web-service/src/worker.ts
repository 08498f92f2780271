// Charges each order. Start it several times, with different values of PORT, to share the work.
import { createServer } from 'node:http'
import { createClient, PermanentError } from 'vltava/client'
import { openOrders } from './orders.ts'
import { charge } from './payments.ts'
import { bootstrap, listen, shutdownSignal } from './process.ts'

await using client = createClient({ bootstrap, clientId: 'billing-worker' })
const orders = await openOrders(client)

const worker = orders.consume(
  'billing',
  async ({ value: order, signal }) => {
    if (order.cents < 0) throw new PermanentError('negative amount')
    // A record can be delivered more than once, so the charge must be idempotent.
    await charge(order, { idempotencyKey: order.id, signal })
  },
  {
    from: 'beginning',
    concurrency: 8,
    retry: { attempts: 5, backoff: '200ms' },
    deadLetter: true,
    onError: (error, { attempt, action }) => console.log(`attempt ${attempt}: ${String(error)} -> ${action}`),
    // When it aborts, the worker finishes its running handlers, commits and leaves the group.
    signal: shutdownSignal(),
  },
)

const health = createServer((_request, response) => {
  const { progressing, stalled, lagRecords } = worker.health()
  response.writeHead(progressing ? 200 : 503, { 'content-type': 'application/json' })
  response.end(`${JSON.stringify({ progressing, stalled, lagRecords })}\n`)
})

try {
  // If the worker stops with an error, `done` rejects, and the process exits with code 1.
  await Promise.all([listen(health, 8081), worker.done])
} finally {
  health.close()
}
