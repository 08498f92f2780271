// Accepts orders over HTTP, and responds once they are stored.
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import { json } from 'node:stream/consumers'
import { createClient, VltavaError } from 'vltava/client'
import { z } from 'zod'
import { Order, openOrders } from './orders.ts'
import { bootstrap, listen, shutdownSignal } from './process.ts'

const BODY_MAX_BYTES = 10_000
const SEND_TIMEOUT_MS = 10_000

await using client = createClient({ bootstrap, clientId: 'orders-server' })
const orders = await openOrders(client)

async function handle(request: IncomingMessage): Promise<[status: number, body: object]> {
  const [path, query] = (request.url ?? '').split('?')
  if (request.method !== 'POST' || path !== '/orders') return [404, { error: 'Use POST /orders.' }]
  if (!(Number(request.headers['content-length']) <= BODY_MAX_BYTES))
    return [413, { error: `Send a Content-Length of at most ${BODY_MAX_BYTES}.` }]

  const parsed = Order.safeParse(await json(request).catch(() => undefined))
  if (!parsed.success) return [400, { error: z.prettifyError(parsed.error) }]

  // The key keeps the orders of one customer in order.
  const receipt = await orders.send(parsed.data, {
    key: parsed.data.customer,
    signal: AbortSignal.timeout(SEND_TIMEOUT_MS),
  })
  const stored = { partition: receipt.partition, offset: receipt.offset }
  if (query !== 'wait') return [202, stored]
  try {
    // Afterwards, the caller can read whatever the worker has written for this order.
    await orders.waitForGroup('billing', receipt, { timeout: '5s' })
    return [200, stored]
  } catch (error) {
    if (error instanceof VltavaError && error.code === 'REQUEST_TIMED_OUT') return [202, stored]
    throw error
  }
}

const server = createServer((request, response) => {
  const respond = (status: number, body: object) =>
    response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(body)}\n`)
  handle(request).then(
    ([status, body]) => respond(status, body),
    (error: unknown) => {
      console.error(error)
      // The order may be stored after all. A second copy with the same id is not charged again.
      respond(503, { error: 'Please send the order again, with the same id.' })
    },
  )
})

// Requests in progress finish first. Then `await using` closes the client.
const shutdown = shutdownSignal()
await listen(server, 8080)
if (!shutdown.aborted) await once(shutdown, 'abort')
await once(server.close(), 'close')
