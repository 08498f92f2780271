import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { FrameHeaderParser } from '../../../../src/io/net/node/ws-frames.ts'
import { MESSAGE_MAX_BYTES } from '../../../../src/model/limits.ts'
import { clientFrame } from './raw-socket.ts'

const WHOLE = 0x82
const FIRST = 0x02
const NEXT = 0x00
const LAST = 0x80
const PING = 0x89

describe('frame heads', () => {
  it.each([0, 1, 125, 126, 65_535, 65_536, 1_000_000])(
    'a message of %i bytes -> known from its head on',
    (bytes) => {
      const heads = new FrameHeaderParser()
      const frame = clientFrame(WHOLE, new Uint8Array(bytes))
      const headBytes = frame.length - bytes
      heads.read(frame.subarray(0, headBytes - 1))
      expect([heads.unfinishedBytes, heads.completedMessageCount]).toEqual([0, 0])
      heads.read(frame.subarray(headBytes - 1, headBytes))
      expect([heads.unfinishedBytes, heads.completedMessageCount]).toEqual([bytes, bytes === 0 ? 1 : 0])
      heads.read(frame.subarray(headBytes))
      expect([heads.unfinishedBytes, heads.completedMessageCount]).toEqual([0, 1])
    },
  )

  it('fragments with a ping between them -> one message that grows; frames of a server have no mask', () => {
    const heads = new FrameHeaderParser()
    heads.read(clientFrame(FIRST, new Uint8Array(1_000)))
    heads.read(clientFrame(PING, new Uint8Array(5)))
    expect([heads.unfinishedBytes, heads.completedMessageCount]).toEqual([1_000, 0])
    heads.read(clientFrame(NEXT, new Uint8Array(500)))
    heads.read(Uint8Array.of(LAST, 3, 1))
    expect([heads.unfinishedBytes, heads.completedMessageCount]).toEqual([1_503, 0])
    heads.read(Uint8Array.of(2, 3))
    expect([heads.unfinishedBytes, heads.completedMessageCount]).toEqual([0, 1])
  })

  it('any frames, cut anywhere -> as many messages, and nothing left', () => {
    const random = seededRandom(1)
    for (let run = 0; run < 50; run++) {
      const frames = Array.from({ length: 20 }, () =>
        clientFrame(WHOLE, new Uint8Array(random.below(70_000))),
      )
      const stream = Buffer.concat(frames)
      const heads = new FrameHeaderParser()
      for (let position = 0; position < stream.length; ) {
        const end = position + 1 + random.below(40_000)
        heads.read(stream.subarray(position, end))
        position = end
      }
      expect([heads.unfinishedBytes, heads.completedMessageCount]).toEqual([0, 20])
    }
  })

  it('a head with an impossible length -> counts as the largest message', () => {
    const heads = new FrameHeaderParser()
    heads.read(Uint8Array.of(WHOLE, 0xff, 255, 255, 255, 255, 255, 255, 255, 255, 0, 0, 0, 0, 1))
    expect(heads.unfinishedBytes).toBe(MESSAGE_MAX_BYTES)
  })
})
