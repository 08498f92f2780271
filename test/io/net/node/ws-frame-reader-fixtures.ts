import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import { expect, onTestFinished, vi } from 'vitest'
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
export async function accepted(withHandshake: Buffer = Buffer.alloc(0), receiveBuffers?: ReceiveBufferPool) {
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
    memoryPool: new RequestMemoryPool(clock, 100_000),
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

export function maskedFrame(first: number, payload: Uint8Array, key: Uint8Array): Buffer {
  const frame = clientFrame(
    first,
    Uint8Array.from(payload, (byte, i) => byte ^ key[i % 4]!),
  )
  frame.set(key, frame.length - payload.length - 4)
  return frame
}
export async function pooled() {
  const pool = new ReceiveBufferPool(1_000_000)
  const rig = await accepted(undefined, pool)
  // Like a real read, each has its own buffer, which the channel may free.
  const read = (bytes: Uint8Array): boolean => rig.socket.push(Buffer.from(new Uint8Array(bytes).buffer))
  return { ...rig, pool, read, take: vi.spyOn(pool, 'take') }
}

export async function checkPooledReads(seed: number): Promise<void> {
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
}
