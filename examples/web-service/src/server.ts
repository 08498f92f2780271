// Takes payments and orders, and serves the page. It keeps no state, so you can run several.
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createClient } from 'vltava/client'
import { Order, Payment } from './entry.ts'
import { serve } from './http.ts'
import { auth, bootstrap, listen, shutdownSignal } from './process.ts'
import { openShop } from './shop.ts'

await using client = createClient({ bootstrap, auth, clientId: 'shop-server' })
const shop = await openShop(client)
const pageFile = (name: string) => readFile(new URL(`page/${name}`, import.meta.url))

const server = serve({
  'POST /webhook': async (user, body) => {
    if (user !== 'provider') return [403, { error: 'Only the payment provider may call this.' }]
    const { duplicate } = await shop.credit(Payment.parse(body))
    return [200, { duplicate }]
  },

  'POST /orders': async (user, body) => {
    const { value } = await shop.buy(user, Order.parse(body))
    return [value.type === 'declined' ? 402 : 201, value]
  },

  // The brokers enforce the scope: this token reads one key, and writes nothing.
  'GET /session': async (user) => {
    const { token } = await client.admin.tokens.create({
      scopes: [{ resource: 'topic-key', name: shop.accounts.name, key: user, access: 'read' }],
    })
    return [200, { user, bootstrap, token }]
  },

  'GET /': async () => [200, await pageFile('index.html'), 'text/html'],
  'GET /main.js': async () => [200, await pageFile('main.js'), 'text/javascript'],
})

// Requests in progress finish first. Then `await using` closes the client.
const shutdown = shutdownSignal()
await listen(server, 8080)
if (!shutdown.aborted) await once(shutdown, 'abort')
await once(server.close(), 'close')
