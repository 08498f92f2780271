import { describe, expect, it, vi } from 'vitest'
import { OutputBuffers, type SendingSocket } from '../../../../src/io/net/node/listening.ts'

const LIMIT_BYTES = 100_000

class FakeSocket implements SendingSocket {
  writableLength = 0
  destroyed = false
  readonly #unsent: OutputBuffers
  readonly #isReading: boolean
  #onClose = (): void => {}

  constructor(unsent: OutputBuffers, isReading = false) {
    this.#unsent = unsent
    this.#isReading = isReading
  }

  send(...lengths: readonly number[]): void {
    for (const length of lengths) this.writableLength += length
    this.#unsent.add(
      this,
      lengths.map((length) => ({ length })),
    )
  }

  uncork(): void {
    if (this.#isReading) this.writableLength = 0
  }

  destroy(): void {
    this.destroyed = true
    this.#onClose()
  }

  once(_event: 'close', listener: () => void): void {
    this.#onClose = listener
  }
}

function setUp() {
  const warn = vi.fn()
  return { warn, unsent: new OutputBuffers(LIMIT_BYTES, { warn }) }
}

describe('unsent responses of all connections', () => {
  it('SEC-08: several clients do not read -> the one with the most is closed, and the reason is logged', () => {
    const { unsent, warn } = setUp()
    const sockets = [30_000, 50_000, 25_000].map((bytes) => {
      const socket = new FakeSocket(unsent)
      socket.send(bytes)
      return socket
    })
    expect(sockets.map(({ destroyed }) => destroyed)).toEqual([false, true, false])
    expect(unsent.memory.usedBytes).toBe(55_512)
    expect(warn.mock.calls).toMatchObject([
      ['connection-output-overflow', { detail: expect.stringContaining('output_buffers') }],
    ])
  })

  it('a client that reads gets many times the limit within one turn -> stays', () => {
    const socket = new FakeSocket(setUp().unsent, true)
    for (let i = 0; i < 100; i++) socket.send(60_000)
    expect(socket.destroyed).toBe(false)
  })

  it('a slow consumer has record batches queued -> only the headers count', () => {
    const { unsent } = setUp()
    const socket = new FakeSocket(unsent)
    socket.send(44, 10 * LIMIT_BYTES)
    expect([socket.destroyed, unsent.memory.usedBytes]).toEqual([false, 300])
  })

  it('a response that is larger than the limit -> is sent, but not two of them at once', () => {
    const { unsent } = setUp()
    const sockets = [new FakeSocket(unsent), new FakeSocket(unsent)]
    sockets[0]!.send(2 * LIMIT_BYTES)
    expect(sockets[0]!.destroyed).toBe(false)
    sockets[1]!.send(2 * LIMIT_BYTES)
    expect(sockets.map(({ destroyed }) => destroyed)).toEqual([true, false])
  })

  it('tiny responses that are not read -> their objects count', () => {
    const socket = new FakeSocket(setUp().unsent)
    for (let i = 0; i < 400; i++) socket.send(10)
    expect(socket.destroyed).toBe(true)
  })

  it('the bytes are sent, or the connection closes -> they count no more', () => {
    const { unsent } = setUp()
    const [draining, closing] = [new FakeSocket(unsent), new FakeSocket(unsent)]
    draining.send(9_744)
    closing.send(20_000)
    draining.writableLength /= 2
    closing.destroy()
    closing.send(20_000)
    expect(unsent.memory.usedBytes).toBe(5_000)
  })
})
