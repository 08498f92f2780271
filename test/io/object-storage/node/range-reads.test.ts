import { expect, test } from 'vitest'
import { RangeReadBuffers } from '../../../../src/io/object-storage/node/http-exchange.ts'

const head = (headers: string, status = 206): string =>
  `HTTP/1.1 ${status} X\r\n${headers}\r\nETag: a\r\n\r\n`
const HEAD = head('content-LENGTH: 6')

/** Delivers each packet as a socket does: in as many reads as the offered buffers need. */
function receive(packets: readonly string[], into?: Uint8Array<ArrayBuffer>) {
  const buffers = new RangeReadBuffers()
  const bodies: string[] = []
  const progress: number[] = []
  const forwarded: Buffer[] = []
  buffers.expectResponse({
    maxBytes: 6,
    into,
    onProgress: (bytes) => progress.push(bytes),
    onBody: (body) => bodies.push(Buffer.from(body).toString()),
  })
  for (const packet of packets) {
    for (let at = 0; at < packet.length; ) {
      const readBytes = Buffer.from(packet).copy(buffers.nextReadBuffer, 0, at)
      forwarded.push(buffers.takeBytesToForward(readBytes) ?? Buffer.alloc(0))
      at += readBytes
    }
  }
  return { forwarded: forwarded.join(''), bodies, progress }
}

test('a range in three packets, cut anywhere -> Node gets all of it, or the receiver gets exactly the body', () => {
  const text = `${HEAD}abcdefNEXT`
  for (let first = 1; first < text.length; first++)
    for (let second = first; second < text.length; second++)
      expect(receive([text.slice(0, first), text.slice(first, second), text.slice(second)])).toMatchObject(
        first >= HEAD.length && first < HEAD.length + 6
          ? { forwarded: `${head('Content-Length: 0')}NEXT`, bodies: ['abcdef'] }
          : { forwarded: text, bodies: [] },
      )
})

test('an incomplete body -> progress, but no response', () => {
  expect(receive([HEAD, 'ab', 'cde'])).toEqual({ forwarded: '', bodies: [], progress: [0, 2, 5] })
})

test.each(['.....', 'abcdef', '.......'])(
  "the receiver's buffer -> used only if it has the length (%s)",
  (after) => {
    const into = Buffer.alloc(after.length, '.')
    expect([receive([HEAD, 'abcdef'], into).bodies, into.toString()]).toEqual([['abcdef'], after])
  },
)

test.each([
  ['another status', [head('Content-Length: 6', 503)]],
  ['no length', [head('X-Content-Length: 6')]],
  ['two lengths', [head('Content-Length: 6\r\nContent-Length: 5')]],
  ['a list of lengths', [head('Content-Length: 6, 6')]],
  ['a length and chunks', [head('Content-Length: 6\r\nTransfer-Encoding: chunked')]],
  ['a length above the limit', [head('Content-Length: 7')]],
  ['a body that looks like a range response', [head('Content-Length: 99', 200), HEAD]],
])('%s -> left to Node', (_, start) => {
  expect(receive([...start, 'abcdef'])).toMatchObject({ forwarded: `${start.join('')}abcdef`, bodies: [] })
})
