import { readFileSync } from 'node:fs'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { HTTP_ERRORS, toFailure } from '../../src/http/common/reply.ts'
import { encodePage } from '../../src/http/reads/event-stream.ts'
import { Feed, FeedBuffer } from '../../src/http/reads/feeds.ts'
import { PartitionCursor } from '../../src/http/reads/partition-cursor.ts'
import { parseCreate } from '../../src/http/streams/stream-routes.ts'
import { formatState, parseState } from '../../src/http/streams/stream-state.ts'
import { ERRORS, type ErrorName, VltavaError } from '../../src/model/errors.ts'
import { parseEvents } from './http-scene.ts'

it('HTTP-02: every error of the client -> a write that may be stored is 504, and never a 4xx', () => {
  for (const code of Object.keys(ERRORS) as ErrorName[]) {
    expect(toFailure(new VltavaError(code, 'x', { definite: false }), true)).toMatchObject({
      status: 504,
      definite: false,
    })
    expect(toFailure(new VltavaError(code, 'x', { definite: true }), true).status).not.toBe(504)
  }
  expect(toFailure(new TypeError('x'), true)).toMatchObject({ status: 500, definite: false })
})

it("HTTP-12: a reader's key is a view into Node's pool -> the cursor keeps only a copy", () => {
  const { key } = new PartitionCursor({} as never, { key: Buffer.from('ada') } as never, 'end').address
  expect([[...key!], key!.buffer.byteLength]).toEqual([[97, 100, 97], 3])
})

it('the reference -> has each code of HTTP with its status', () => {
  const page = readFileSync(new URL('../../docs/reference/http.md', import.meta.url), 'utf8')
  const rows = [...page.matchAll(/^\| (\d{3}) \| `(\w+)` \|/gm)].map(([, status, code]) => [
    code,
    Number(status),
  ])
  expect(rows).toEqual(Object.entries(HTTP_ERRORS))
})

it('HTTP-07: any text as an event -> one data event with that text, except for its line ends', () => {
  const parts = fc.constantFrom(
    ' ',
    '\r',
    '\n',
    'id:',
    'data: ',
    'event: control',
    ':',
    'é',
    '\ufeff',
    '\u2028',
    '\0',
    '$&',
  )
  const property = fc.property(fc.array(parts, { minLength: 1 }), (chosen) => {
    const text = chosen.join('')
    const page = { data: new TextEncoder().encode(text), nextOffset: '1', isUpToDate: true, isClosed: false }
    expect(parseEvents(encodePage(page, 'text', '2'))).toMatchObject([
      { event: 'data', data: text.replace(/\r\n?/g, '\n'), id: '1' },
      { event: 'control', id: '1' },
    ])
  })
  fc.assert(property, { seed: 1, numRuns: 300 })
})

it('the state header of format 1 -> stays readable, and is written the same way', () => {
  const header =
    '{"v":1,"id":"Zm9vYmFyYmF6","type":"text/plain","count":3,"tail":[17,2],"lead":[226],"ttl":60,"seq":"b","producers":[["p",1,2]],"closed":"p"}'
  expect(formatState(parseState(header)!)).toBe(header)
  for (const invalid of [
    undefined,
    '',
    'null',
    '[]',
    header.replace('[17,2]', '[17]'),
    header.replace('60', '-1'),
  ])
    expect(parseState(invalid)).toBeNull()
})

describe('Stream-Expires-At', () => {
  const parse = (text: string) =>
    parseCreate(
      new Request('http://localhost', { headers: { 'stream-expires-at': text } }),
      new Uint8Array(0),
      'id',
    ).expiresAt

  it.each([
    '2030-01-31T12:00:00Z',
    '2030-01-31t12:00:00.25z',
    '2030-01-31 23:59:59+05:30',
    '2028-02-29T00:00:00-08:00',
  ])('%s -> that instant', (text) => expect(parse(text)).toBe(Date.parse(text)))

  it.each([
    '',
    '2030-01-31',
    '2030-01-31T12:00:00',
    '2030-02-30T00:00:00Z',
    '2030-13-01T00:00:00Z',
    '2030-01-31T24:00:00Z',
    '1900000000',
  ])('%j -> refused, with an example', (text) =>
    expect(() => parse(text)).toThrow(/such as 2030-01-31T12:00:00Z/),
  )
})

describe('a feed', () => {
  const at = (offset: number, leaderEpoch = 1) => ({ offset, leaderEpoch })
  const record = (offset: number, value: Uint8Array | null = Uint8Array.of(1)) => ({
    ...{ topic: 't', partition: 0, offset, leaderEpoch: 1, timestampMs: 0, key: null, value },
    headers: value === null ? [{ key: 'vltava-erased', value: null }] : [],
  })
  const offsets = (feed: Feed, from: ReturnType<typeof at>) =>
    feed.read(from)?.records.map(({ offset }) => offset)

  it('HTTP-06: a new leader epoch begins below a reader -> only readers of the same log are covered', () => {
    const feed = new Feed(null, at(10), new FeedBuffer())
    feed.add([record(10)], 10, at(12))
    feed.add([record(12), record(20)], 12, at(21, 2))
    const covered = [at(9), at(10), at(12), at(13), at(13, 2), at(30, 3)].map((from) => offsets(feed, from))
    expect(covered).toEqual([undefined, [10, 12, 20], [12, 20], undefined, [20], undefined])
  })

  it('HTTP-06: its consumer starts earlier, and meets a newer epoch before the feed begins -> closed', () => {
    const feed = new Feed(null, at(10), new FeedBuffer())
    feed.add([], 5, at(8))
    expect(offsets(feed, at(10))).toEqual([])
    feed.add([record(11)], 8, at(12, 2))
    expect(offsets(feed, at(10))).toBeUndefined()
  })

  it('HTTP-14: an erasure -> the records before it are no longer served', () => {
    const feed = new Feed(null, at(10), new FeedBuffer())
    feed.add([record(10)], 10, at(11))
    feed.add([record(11, null)], 11, at(12))
    expect([offsets(feed, at(10)), offsets(feed, at(11))]).toEqual([undefined, [11]])
  })

  it.each([
    { quietBytes: 1, busyBytes: 8_000, kept: undefined },
    { quietBytes: 20_000, busyBytes: 100_000, kept: undefined },
    { quietBytes: 1, busyBytes: 100_000, kept: [3] },
  ])(
    'HTTP-12: records of $busyBytes bytes fill the buffer -> it drops the oldest of their kind, and still covers a reader that has them',
    ({ quietBytes, busyBytes, kept }) => {
      const buffer = new FeedBuffer()
      const [quiet, busy] = [new Feed(null, at(0), buffer), new Feed(null, at(0), buffer)]
      quiet.add([record(3, new Uint8Array(quietBytes))], 0, at(9))
      for (let i = 0; i < 300; i++) busy.add([record(i, new Uint8Array(busyBytes))], i, at(i + 1))
      expect([
        offsets(quiet, at(3)),
        offsets(quiet, at(4)),
        offsets(busy, at(0)),
        offsets(busy, at(298)),
      ]).toEqual([kept, [], undefined, [298, 299]])
    },
  )
})
