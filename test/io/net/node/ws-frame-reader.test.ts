import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { clientFrame } from './raw-socket.ts'
import { accepted, checkPooledReads, maskedFrame, pooled } from './ws-frame-reader-fixtures.ts'

const frameOf = (byte: number): Buffer => clientFrame(0x82, Uint8Array.of(byte))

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
  it.each([1])(
    'seed %i: masks, fragments and pings, cut anywhere and paused -> every message, in order',
    checkPooledReads,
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
