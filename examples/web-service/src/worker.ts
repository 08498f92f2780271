// Ships each order. Start it several times, with different values of PORT, to share the work.
import { createServer } from 'node:http'
import { createClient } from 'vltava/client'
import { auth, bootstrap, listen, shutdownSignal } from './process.ts'
import { openShop } from './shop.ts'
import { bookParcel } from './stand-ins.ts'

await using client = createClient({ bootstrap, auth, clientId: 'shop-worker' })
const shop = await openShop(client)
// When it aborts, both workers finish their running handlers and leave their groups.
const shutdown = shutdownSignal()

// If the server sent the job, it could die between the debit and that send. A consumer group gets the order again after a crash.
const dispatcher = shop.accounts.consume(
  'dispatch',
  async ({ key: user, value }) => {
    if (value.type === 'ordered')
      await shop.shipments.send({ id: value.id, item: value.item }, { key: user, id: value.id })
  },
  { concurrency: 8, retry: { attempts: 10, backoff: '1s' }, signal: shutdown },
)

const shipper = shop.shipments.work(
  'shipping',
  async ({ key: user, value: order, signal }) => {
    // A job can run twice, so both steps are idempotent.
    await bookParcel(order.item, { idempotencyKey: `${user}/${order.id}`, signal })
    await shop.markShipped(user!, order)
  },
  // The rate limit is the carrier's. It holds for all workers together.
  { concurrency: 8, rateLimit: { max: 2, per: '1s' }, timeout: '30s', signal: shutdown },
)

const health = createServer((_request, response) => {
  const states = [dispatcher.health(), shipper.health()]
  const progressing = states.every((state) => state.progressing)
  response.writeHead(progressing ? 200 : 503, { 'content-type': 'application/json' })
  response.end(`${JSON.stringify({ progressing, stalls: states.flatMap(({ stalled }) => stalled ?? []) })}\n`)
})

try {
  // If a worker stops with an error, `done` rejects, and the process exits with code 1.
  await Promise.all([listen(health, 8081), dispatcher.done, shipper.done])
} finally {
  health.close()
}
