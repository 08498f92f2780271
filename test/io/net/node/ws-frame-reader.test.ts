import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type WebSocket, WebSocketServer } from 'ws'
import { seededRandom } from '../../../../src/base/random.ts'
import { GeneratedCodecs } from '../../../../src/formats/protocol/wire/generated-codecs.ts'
import { ReceiveBufferPool } from '../../../../src/io/net/node/receive-buffer-pool.ts'
import { RequestMemoryPool } from '../../../../src/io/net/node/request-memory-pool.ts'
import { WsChannel } from '../../../../src/io/net/node/ws-channel.ts'
import { createNodeClock } from '../../../../src/io/platform/node/node-clock.ts'
import { clientFrame } from './raw-socket.ts'

const UPGRADE = {
  method: 'GET',
  headers: {
    upgrade: 'websocket',
    'sec-websocket-version': '13',
    'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
  },
} as IncomingMessage

/** An accepted channel. Each `socket.push` is one read. */
async function accepted(withHandshake: Buffer = Buffer.alloc(0), receiveBuffers?: ReceiveBufferPool) {
  const written: Buffer[] = []
  const socket = new Duplex({
    read() {},
    write(chunk, _encoding, done) {
      written.push(chunk)
      done()
    },
  }) as Socket
  onTestFinished(() => void socket.destroy())
  const ws = await new Promise<WebSocket>((resolve) =>
    new WebSocketServer({ noServer: true }).handleUpgrade(UPGRADE, socket, withHandshake, resolve),
  )
  const clock = createNodeClock()
  const channel = new WsChannel({
    ws,
    socket,
    tcp: socket,
    masking: 'none',
    corkMode: 'turn',
    remoteAddress: 'test',
    clock,
    codecs: new GeneratedCodecs(),
    receiveBuffers,
    memoryPool: new RequestMemoryPool({ clock, maxBytes: 100_000 }),
  })
  const messages: string[] = []
  const throughWs: unknown[] = []
  ws.on('message', (message) => throughWs.push(message))
  channel.admit('client')
  channel.start({ onMessage: (bytes) => messages.push(Buffer.from(bytes).toString('hex')), onClose() {} })
  await setImmediate()
  written.length = 0
  return { socket, ws, channel, messages, throughWs, written }
}

const frameOf = (byte: number): Buffer => clientFrame(0x82, Uint8Array.of(byte))

function maskedFrame(first: number, payload: Uint8Array, key: Uint8Array): Buffer {
  const frame = clientFrame(
    first,
    Uint8Array.from(payload, (byte, i) => byte ^ key[i % 4]!),
  )
  frame.set(key, frame.length - payload.length - 4)
  return frame
}

describe('whole frames of a channel', () => {
  it('masked frames, fragments and pings, cut anywhere and paused -> every message, in order', async () => {
    const { socket, channel, messages, throughWs } = await accepted()
    const random = seededRandom(1)
    const sent: string[] = []
    let unread = Buffer.alloc(0)
    for (let i = 0; i < 600; i++) {
      const payload = Buffer.alloc(i % 100 === 0 ? 65_536 : [0, 1, 125, 126, 300][random.below(5)]!)
      const key = new Uint8Array(4)
      random.fill(payload)
      key[random.below(4)] = random.below(3)
      sent.push(payload.toString('hex'))
      const frames =
        random.below(8) === 0
          ? [maskedFrame(0x02, payload, key), clientFrame(0x89), clientFrame(0x80)]
          : [maskedFrame(0x82, payload, key)]
      unread = Buffer.concat([unread, ...frames])
      const readBytes = [0, random.below(unread.length)][random.below(6)] ?? unread.length
      socket.push(unread.subarray(0, readBytes))
      unread = unread.subarray(readBytes)
      channel.setPaused(random.below(10) === 0)
      if (random.below(2) === 0) await setImmediate()
    }
    socket.push(unread)
    channel.setPaused(false)
    await setImmediate()
    expect(messages).toEqual(sent)
    expect(Math.min(throughWs.length, sent.length - throughWs.length)).toBeGreaterThan(100)
  })

  it.each([0, 3, 9])(
    'a masked frame, %i bytes of it with the handshake and the rest in small reads -> its message',
    async (first) => {
      const payload = Buffer.from(Array.from({ length: 200 }, (_, i) => 255 - i))
      for (const readBytes of [1, 2, 3, 5, 7, 64]) {
        const frame = maskedFrame(0x82, payload, Uint8Array.of(0x81, 0x42, 0x17, 0xfe))
        const { socket, messages } = await accepted(frame.subarray(0, first))
        for (let i = first; i < frame.length; i += readBytes) socket.push(frame.subarray(i, i + readBytes))
        await setImmediate()
        expect(messages).toEqual([payload.toString('hex')])
        expect(frame.readUInt32BE(4) === 0, 'unmasked before ws').toBe(first === 0)
      }
    },
  )

  it('a read within a payload looks like a frame -> it stays payload', async () => {
    const { socket, messages } = await accepted()
    const frame = clientFrame(0x82, frameOf(1))
    socket.push(frame.subarray(0, 6))
    socket.push(frame.subarray(6))
    expect(messages).toEqual([frameOf(1).toString('hex')])
  })

  it.each([
    ['an unmasked frame', Buffer.of(0x82, 2, 1, 1)],
    ['a reserved bit', clientFrame(0xc2)],
    ['a text frame', clientFrame(0x81)],
    ['an empty first fragment', clientFrame(0x02)],
    ['a close frame', clientFrame(0x88)],
  ])('%s, then a whole frame -> closes without a message', async (_name, first) => {
    const { socket, ws, messages } = await accepted()
    for (const read of [first, frameOf(1)]) {
      socket.push(read)
      await setImmediate()
    }
    expect(messages).toEqual([])
    expect(ws.readyState).not.toBe(ws.OPEN)
  })

  it('a message over the size limit amid others in one read -> closes, and delivers only those before it', async () => {
    const { socket, ws, channel, messages, throughWs } = await accepted()
    channel.limitMessages(100)
    socket.push(Buffer.concat([frameOf(1), clientFrame(0x82, new Uint8Array(101)), frameOf(2)]))
    expect(throughWs).toEqual([])
    expect(messages).toEqual(['01'])
    expect(ws.readyState).toBe(ws.CLOSING)
  })

  it('request memory is full -> the next read waits until some is free', async () => {
    const { socket, channel, messages } = await accepted()
    channel.requestBytes!.hold(100_000)
    socket.push(frameOf(1))
    socket.push(frameOf(2))
    expect(messages).toEqual(['01'])
    channel.requestBytes!.free(100_000)
    socket.push(frameOf(3))
    await setImmediate()
    expect(messages).toEqual(['01', '02', '03'])
  })

  it('whenSent after a small frame -> calls back after its write, without a second one', async () => {
    const { channel, written } = await accepted()
    channel.send([Uint8Array.of(1)])
    expect(await new Promise((resolve) => channel.sendQueue.whenSent(() => resolve(written.length)))).toBe(1)
  })
})

describe('large frames of a channel with pooled buffers', () => {
  async function pooled() {
    const pool = new ReceiveBufferPool(1_000_000)
    const rig = await accepted(undefined, pool)
    // Like a real read, each has its own buffer, which the channel may free.
    const read = (bytes: Uint8Array): boolean => rig.socket.push(Buffer.from(new Uint8Array(bytes).buffer))
    return { ...rig, pool, read, take: vi.spyOn(pool, 'take') }
  }

  it.each([1, 2, 3])(
    'seed %i: masks, fragments and pings, cut anywhere and paused -> every message, in order',
    async (seed) => {
      const { pool, read, channel, messages, throughWs } = await pooled()
      const random = seededRandom(seed)
      const sent: string[] = []
      let unread = Buffer.alloc(0)
      for (let i = 0; i < 60; i++) {
        const payload = Buffer.alloc([0, 3, 16_383, 16_384, 30_000, 65_536][random.below(6)]!)
        const key = Uint8Array.of(0, random.below(2), 0, 0)
        random.fill(payload)
        sent.push(payload.toString('hex'))
        const isFragmented = random.below(5) === 0
        const rest = isFragmented ? [clientFrame(0x89), clientFrame(0x80)] : []
        unread = Buffer.concat([unread, maskedFrame(isFragmented ? 0x02 : 0x82, payload, key), ...rest])
        for (const leftBytes = random.below(2) * 20_000; unread.length > leftBytes; ) {
          const readBytes = 1 + random.below(random.below(2) === 0 ? 14 : 30_000)
          read(unread.subarray(0, readBytes))
          unread = unread.subarray(readBytes)
          channel.setPaused(random.below(10) === 0)
          if (random.below(2) === 0) await setImmediate()
        }
      }
      read(unread)
      channel.setPaused(false)
      await setImmediate()
      expect(messages).toEqual(sent)
      expect(throughWs.filter((message) => pool.isPooled(message as Buffer)).length).toBeGreaterThan(10)
    },
  )

  it('the socket closes while paused within a frame -> its unread bytes follow the collected ones', async () => {
    const { socket, read, channel, messages } = await pooled()
    const payloads = [Buffer.alloc(20_000, 'abc'), Buffer.alloc(20_000, 'xyz')]
    const bytes = Buffer.concat(payloads.map((payload) => clientFrame(0x82, payload)))
    read(bytes.subarray(0, 100))
    read(bytes.subarray(100, 200))
    channel.setPaused(true)
    read(bytes.subarray(200))
    socket.emit('close')
    await setImmediate()
    expect(messages).toEqual(payloads.map((payload) => payload.toString('hex')))
  })

  it.each(['is paused after the header', 'allows only small messages'])(
    'the channel %s -> no buffer is taken',
    async (how) => {
      const { read, channel, take } = await pooled()
      const frame = clientFrame(0x82, new Uint8Array(90_000))
      if (how.startsWith('allows')) channel.limitMessages(20_000)
      read(frame.subarray(0, 100))
      channel.setPaused(how.startsWith('is paused'))
      read(frame.subarray(100, 200))
      await setImmediate()
      expect(take).not.toHaveBeenCalled()
    },
  )
})
