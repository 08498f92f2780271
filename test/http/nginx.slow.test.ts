// The handler behind a real nginx.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { serve } from 'srvx'
import { expect, it, onTestFinished } from 'vitest'
import { freePorts } from '../../src/cli/local/free-ports.ts'
import { createHandler } from '../../src/http/index.ts'
import { startCluster } from '../../src/testing/index.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'

/** Debian keeps it off the PATH of users. */
const NGINX = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin']
  .map((directory) => join(directory, 'nginx'))
  .find(existsSync)
const isSkipped = NGINX === undefined && process.env['REQUIRE_NGINX'] === undefined
if (isSkipped) process.stderr.write('Skipped the handler behind nginx. Install it: apt-get install nginx\n')

/** Sets nothing about proxying, and compresses every type. Returns the origin. */
async function startNginx(upstream: string): Promise<string> {
  const directory = makeDirectory('nginx')
  const [port] = await freePorts(1)
  const temporaryPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${name};`,
  )
  const config = `daemon off; master_process off; pid nginx.pid; error_log stderr notice;
    events {}
    http {
      access_log off; ${temporaryPaths.join(' ')}
      gzip on; gzip_types *;
      server { listen 127.0.0.1:${port}; location / { proxy_pass ${upstream}; } }
    }`
  writeFileSync(join(directory, 'nginx.conf'), config)
  const nginx = spawn(NGINX ?? 'nginx', ['-p', directory, '-c', 'nginx.conf', '-e', 'stderr'])
  const closed = once(nginx, 'close')
  onTestFinished(async () => {
    nginx.kill('SIGKILL')
    await closed.finally(() => removeDirectory(directory))
  })
  let log = ''
  await new Promise((resolve, reject) => {
    // It names the event method once it listens.
    nginx.stderr.on('data', (chunk) => {
      log += chunk
      if (log.includes('event method')) resolve(null)
    })
    closed.then(() => reject(new Error(`nginx has ended: ${log}`)), reject)
  })
  return `http://127.0.0.1:${port}`
}

it.skipIf(isSkipped)(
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
    const stream = `${await startNginx(new URL(server.url!).origin)}/v1/topics/chats/streams/ada`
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
