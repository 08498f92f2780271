// The server that `scripts/web-runtimes.mjs` starts on Deno.
import { createClient } from 'vltava/client'
import { createHandler } from 'vltava/http'
import { webJob } from './web-job.mjs'

const { Deno } = globalThis
const env = Deno.env.toObject()
const client = createClient({ bootstrap: env.BOOTSTRAP, auth: { user: 'web', password: env.PASSWORD } })
const handler = createHandler({ client, topics: ['orders'], streams: ['chats'], authorize: () => true })

Deno.serve(
  { hostname: '127.0.0.1', port: 0, onListen: ({ port }) => console.log(JSON.stringify({ port })) },
  async (request) => (request.url.endsWith('/job') ? new Response(await webJob(env)) : handler(request)),
)
