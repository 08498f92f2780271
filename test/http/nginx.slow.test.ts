// The handler behind a real nginx.
import { serve } from 'srvx'
import { expect, it, onTestFinished } from 'vitest'
import { freePorts } from '../../src/cli/local/ports.ts'
import { createHandler } from '../../src/http/index.ts'
import { startCluster } from '../../src/testing/index.ts'
import { SKIP_NGINX, startNginx } from '../support/nginx.ts'

/** Sets nothing about proxying, and compresses every type. Returns the origin. */
async function startProxy(upstream: string): Promise<string> {
  const [port] = await freePorts(1)
  await startNginx(
    `gzip on; gzip_types *; server { listen 127.0.0.1:${port}; location / { proxy_pass ${upstream}; } }`,
  )
  return `http://127.0.0.1:${port}`
}

it.skipIf(SKIP_NGINX)(
  'HTTP-13: nginx with its defaults and gzip -> each event arrives while the stream is open',
  async () => {
    const cluster = await startCluster({ brokers: 1 })
    const client = cluster.client()
    await client.admin.createTopic({ name: 'chats', partitions: 1, keyIndex: true })
    const handler = createHandler({ client, streams: ['chats'], authorize: () => true, eraseExpired: false })
    const server = await serve({
      hostname: '127.0.0.1',
      port: 0,
      silent: true,
      gracefulShutdown: false,
      fetch: handler,
    }).ready()
    onTestFinished(async () => {
      await handler.close()
      await server.close(true)
      await cluster.stop()
    })
    const stream = `${await startProxy(new URL(server.url!).origin)}/v1/topics/chats/streams/ada`
    expect((await fetch(stream, { method: 'PUT', body: 'first '.repeat(10) })).status).toBe(201)
    expect((await fetch(stream)).headers.get('content-encoding')).toBe('gzip')

    const response = await fetch(`${stream}?offset=-1&live=sse`)
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader()
    // Each word is written only after the last has arrived. A proxy that holds events until the response ends cannot deliver the next.
    for (const word of ['one', 'two', 'three']) {
      expect((await fetch(stream, { method: 'POST', body: word })).status).toBe(204)
      for (let events = ''; !events.includes(`data:${word}\n`); ) {
        const { done, value } = await reader.read()
        expect(done, `the response ended before "${word}"`).toBe(false)
        events += value
      }
    }
    await reader.cancel()
  },
)
