// The Worker that `scripts/web-runtimes.mjs` starts on workerd. Below /v1 it is the Worker of the manual.
import { createClient, text } from 'vltava'
import { createReader } from 'vltava/client/reader'
import { createHandler } from 'vltava/http'
import manual from './manual-worker.ts'
import { webJob } from './web-job.mjs'

// The mistake: clients at module level. The check replaces the two names with the settings.
const options = { bootstrap: globalThis.BOOTSTRAP, auth: { user: 'web', password: globalThis.PASSWORD } }
const client = createClient(options)
const orders = client.topic('orders', { value: text(), producer: client.producer() })
const read = createReader(options).topic('orders', { value: text() })
const handler = createHandler({ client, topics: ['orders'], streams: ['chats'], authorize: () => true })
const first = (records) => records[Symbol.asyncIterator]().next()

const SHARED_CALLS = {
  admin: () => client.admin.listTopics(),
  send: () => orders.send('a', { key: 'shared' }),
  get: () => orders.get('shared'),
  update: () => orders.update('shared', () => 'b'),
  transaction: () => client.transaction((tx) => orders.send('c', { key: 'shared', tx })),
  records: () => first(orders.records({ from: 'beginning' })),
  consume: () => orders.consume('shared', () => {}).ready(),
  reader: () => first(read.records({ from: 'beginning' })),
}

async function callShared() {
  const outcomes = {}
  for (const [name, call] of Object.entries(SHARED_CALLS)) {
    try {
      await call()
      outcomes[name] = 'ok'
    } catch (error) {
      outcomes[name] = error.code ?? error.message
    }
  }
  return outcomes
}

let openClients = 0

export default {
  async fetch(request, env, ctx) {
    const { pathname } = new URL(request.url)
    if (pathname === '/job') return new Response(await webJob(env))
    if (pathname === '/open-clients') return Response.json(openClients)
    if (pathname === '/shared-client') return Response.json(await callShared())
    if (pathname === '/shared-handler')
      return await handler(new Request('http://worker/v1/topics/orders/keys/shared'))
    openClients++
    return await manual.fetch(request, env, {
      waitUntil: (closed) => ctx.waitUntil(closed.then(() => openClients--)),
    })
  },
}
