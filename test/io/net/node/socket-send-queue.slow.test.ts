import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { connect as connectTls, createServer as createTlsServer } from 'node:tls'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { SocketSendQueue } from '../../../../src/io/net/node/socket-send-queue.ts'
import { testAuthority } from '../../../support/certificates.ts'
import { HAS_PARTIAL_WRITES } from '../../../support/system.ts'

const host = '127.0.0.1'
const MIB = 1024 * 1024
/** Far more than the buffers of the operating system take. */
const WRITTEN_BYTES = 48 * MIB
const PATIENTLY = { timeout: 60_000, interval: 2 }

/** A socket with one long write that its reader has not begun to read. */
async function writing(isTls: boolean) {
  const { ca, issue } = testAuthority()
  const server = isTls ? createTlsServer(issue()) : createServer()
  await once(server.listen(0, host), 'listening')
  const { port } = server.address() as AddressInfo
  const reader = isTls ? connectTls({ host, port, ca }) : connect({ host, port })
  const [socket] = (await once(server, isTls ? 'secureConnection' : 'connection')) as [Socket]
  for (const end of [socket, reader]) end.on('error', () => {})
  onTestFinished(() => {
    reader.destroy()
    socket.destroy()
    server.close()
  })
  const queue = new SocketSendQueue(socket)
  const sent = vi.fn()
  socket.write(Buffer.alloc(WRITTEN_BYTES))
  queue.whenSent(sent)
  return { socket, reader, queue, sent }
}

describe.each([
  ['TCP', false],
  ['TLS', true],
])('the send queue of a %s socket', (_name, isTls) => {
  it('the other end reads -> shows progress within one write, and calls back at its end', async () => {
    const { reader, queue, sent } = await writing(isTls)
    const { progress } = queue
    let readBytes = 0
    let limitBytes = WRITTEN_BYTES / 4
    reader.on('data', (chunk: Buffer) => {
      readBytes += chunk.length
      if (readBytes >= limitBytes) reader.pause()
    })
    await vi.waitUntil(() => readBytes >= limitBytes, PATIENTLY)
    if (HAS_PARTIAL_WRITES) {
      expect(queue.progress).not.toBe(progress)
      expect(sent).not.toHaveBeenCalled()
    }
    limitBytes = WRITTEN_BYTES
    reader.resume()
    await vi.waitUntil(() => readBytes === WRITTEN_BYTES && sent.mock.calls.length === 1, PATIENTLY)
    expect(queue.isEncrypted).toBe(isTls)
  })

  it.each(['socket', 'reader'] as const)(
    'the %s is destroyed -> calls back once, also while it ends',
    async (end) => {
      const rig = await writing(isTls)
      const { socket, queue, sent } = rig
      const closed = new Promise((resolve) => socket.once('close', resolve))
      socket.end()
      queue.whenSent(sent)
      rig[end].destroy()
      await closed
      queue.whenSent(sent)
      expect(sent).toHaveBeenCalledTimes(3)
    },
  )
})
