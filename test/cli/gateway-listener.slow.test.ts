import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, it } from 'vitest'
import { deferred } from '../../src/base/async/promises.ts'
import { silentLog } from '../../src/base/log.ts'
import { createNodeClock } from '../../src/io/platform/node/node-clock.ts'
import { HttpListener } from '../../src/server/gateway/http-listener.ts'

const CONNECTIONS = 20

// Only Linux completes a connection on loopback within the call, so that all of them wait at once.
it.runIf(process.platform === 'linux')(
  'HTTP-12: many connections wait to be accepted -> their requests start together',
  async () => {
    let startedCount = 0
    const listener = new HttpListener({
      address: { host: '127.0.0.1', port: 0 },
      clock: createNodeClock(),
      log: silentLog,
      connectionsMax: 100,
      idleTimeoutMs: 60_000,
      async handle() {
        startedCount++
        await Promise.resolve()
        return { status: 204, headers: { started: String(startedCount) }, body: null }
      },
    })
    const port = Number(new URL(await listener.listen()).port)
    try {
      const responses = Array.from({ length: CONNECTIONS }, () => {
        const socket = connect(port, '127.0.0.1')
        socket.write('GET / HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n')
        return text(socket)
      })
      for (const response of await Promise.all(responses))
        expect(response).toContain(`started: ${CONNECTIONS}\r\n`)
    } finally {
      await listener.close()
    }
  },
)

it('HTTP-12: many event streams are requested at once -> they open in turns, beside writes, also if some never do', async () => {
  const clock = createNodeClock()
  const turnEnds: (() => void)[] = []
  const mayRespond = deferred<void>()
  let openingCount = 0
  const listener = new HttpListener({
    address: { host: '127.0.0.1', port: 0 },
    clock: {
      ...clock,
      setTimer: (delayMs, callback) =>
        delayMs === 1_000 && turnEnds.push(callback) > 0
          ? { cancel() {} }
          : clock.setTimer(delayMs, callback),
    },
    log: silentLog,
    connectionsMax: 1_000,
    idleTimeoutMs: 60_000,
    async handle({ method }) {
      if (method === 'GET' && ++openingCount > 0) await mayRespond.promise
      return { status: 204, headers: { opening: String(openingCount) }, body: null }
    },
  })
  const socket = connect(Number(new URL(await listener.listen()).port), '127.0.0.1')
  try {
    const request = (line: string, more = '') => `${line} HTTP/1.1\r\nhost: localhost\r\n${more}\r\n`
    const streams = request('GET /?live=sse').repeat(300)
    socket.write(streams + request('DELETE /', 'connection: close\r\n'))
    await expect.poll(() => openingCount, { timeout: 60_000 }).toBe(128)
    for (const end of turnEnds.splice(0)) end()
    await expect.poll(() => openingCount, { timeout: 60_000 }).toBe(256)
    mayRespond.resolve()
    const counts = [...(await text(socket)).matchAll(/opening: (\d+)/g)].map(([, count]) => Number(count))
    expect([counts.length, Math.max(...counts), counts.at(-1)! <= 256]).toEqual([301, 300, true])
  } finally {
    mayRespond.resolve()
    await listener.close()
  }
})
