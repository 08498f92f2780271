import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, it } from 'vitest'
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
