import { describe, expect, it } from 'vitest'
import { watchBody } from '../../src/http/common/request-body.ts'

const CHUNKED = { 'transfer-encoding': 'chunked' }
const TYPED = { ...CHUNKED, 'content-type': 'text/plain' }

describe.each([
  ['in runtime', (req: object) => ({ runtime: { node: { req } } })],
  ['under a symbol', (req: object) => ({ [Symbol('incoming')]: req })],
  ['in the body', (req: object) => ({ body: { readable: req } })],
])("Node's request is %s", (_, holderOf) => {
  it.each([
    ['an untouched empty body', TYPED, {}, 0, null],
    ['a body that a clone has read', TYPED, { readableDidRead: true }, 5, null],
    ['a drained body without a type', CHUNKED, { readableDidRead: true }, 0, 'consumed'],
    ['a drained HTTP/2 body', {}, { readableDidRead: true }, 0, 'consumed'],
    ['a second listener that came in time', TYPED, { listenerCount: (): number => 2 }, 5, null],
    [
      'a second listener that had data first',
      TYPED,
      { readableDidRead: true, listenerCount: (): number => 2 },
      5,
      'consumed',
    ],
    ['a reset HTTP/2 stream', {}, { aborted: true }, 5, 'reset'],
  ])('%s', (_name, headers, state, length, expected) => {
    const req = { aborted: false, readableDidRead: false, listenerCount: () => 1, ...state }
    const request = {
      method: 'PUT',
      headers: new Headers(headers),
      signal: new AbortController().signal,
      ...holderOf(req),
    }
    expect(watchBody(request as never)(new Uint8Array(length))).toBe(expected)
  })
})
