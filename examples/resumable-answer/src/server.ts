// Serves the page, starts answers, and lets each visitor read their own.
import { createHash, randomUUID } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { serve } from 'srvx'
import { createClient } from 'vltava/client'
import { createHandler } from 'vltava/http'
import { generate } from './model.ts'
import { createStream, writeAnswer } from './writer.ts'

const bootstrap = process.env.VLTAVA_BOOTSTRAP ?? '127.0.0.1:7101,127.0.0.1:7102,127.0.0.1:7103'
const client = createClient({ bootstrap })
await client.admin.createTopic({ name: 'answers', keyIndex: true, ifNotExists: true })
const page = await readFile(new URL('../index.html', import.meta.url), 'utf8')

/** A stand-in for your login. The name is a hash of the cookie, so the URL of a stream does not reveal it. */
function visitorOf(request: Request): string | null {
  const secret = /(?:^|; )visitor=([\w-]{36})/.exec(request.headers.get('cookie') ?? '')?.[1]
  return secret === undefined ? null : createHash('sha256').update(secret).digest('base64url')
}

const forVisitors = createHandler({
  client,
  streams: ['answers'],
  authorize: ({ request, key, access }) => access === 'read' && key?.split('/')[0] === visitorOf(request),
})

// No route leads to this handler, so only this process writes.
const forServer = createHandler({ client, streams: ['answers'], authorize: () => true, eraseExpired: false })

async function ask(request: Request): Promise<Response> {
  const visitor = visitorOf(request)
  if (visitor === null) return new Response('Open the page first.', { status: 403 })
  const question = new URL(request.url).searchParams.get('question') ?? ''
  const stream = new URL(`/v1/topics/answers/streams/${visitor}/${randomUUID()}`, request.url)
  await createStream(forServer, stream)
  // Not awaited: the answer goes on whether or not a page is reading it.
  writeAnswer(forServer, stream, generate(question)).catch(console.error)
  return new Response(stream.pathname, { status: 202 })
}

const server = serve({
  hostname: '127.0.0.1',
  port: process.env.PORT ?? 8080,
  silent: true,
  gracefulShutdown: false,
  fetch(request) {
    const { pathname } = new URL(request.url)
    if (pathname === '/ask' && request.method === 'POST') return ask(request)
    if (pathname !== '/') return forVisitors(request)
    const headers = new Headers({ 'content-type': 'text/html; charset=utf-8' })
    if (visitorOf(request) === null)
      headers.set('set-cookie', `visitor=${randomUUID()}; HttpOnly; SameSite=Lax`)
    return new Response(page, { headers })
  },
})
await server.ready()
console.log(`listening at ${server.url}`)
