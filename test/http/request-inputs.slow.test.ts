// A header or parameter that changes the meaning of a request is obeyed or refused.
import { describe, expect, it } from 'vitest'
import { type Caller, playHttp, RECORDS, type Result, TEXT } from './http-scene.ts'

/** The method with the path below the topic, and the headers. */
type Row = readonly [line: string, headers?: Record<string, string>]

const KEY_WRITES = ['POST records', 'PUT keys/a', 'DELETE keys/a']
const STREAM_WRITES = ['PUT streams/s', 'POST streams/s', 'DELETE streams/s']
const WRITES = [...KEY_WRITES, ...STREAM_WRITES]
const READS = ['GET records', 'GET keys/a', 'HEAD keys/a', 'GET streams/s', 'HEAD streams/s']
const DATE = 'Tue, 01 Jan 2030 00:00:00 GMT'

const withHeader = (lines: readonly string[], name: string, value: string): Row[] =>
  lines.map((line) => [line, { [name]: value }])
const withQuery = (lines: readonly string[], query: string): Row[] =>
  lines.map((line) => [`${line}?${query}`])

const REFUSED: readonly Row[] = [
  ...withHeader(WRITES, 'content-range', 'bytes 5-5/10'),
  ...withHeader(WRITES, 'transfer-encoding', 'gzip, chunked'),
  ...withHeader(WRITES, 'range', 'bytes=5-5'),
  ...withHeader(WRITES, 'if-unmodified-since', DATE),
  ...['x-http-method-override', 'x-http-method', 'x-method-override'].flatMap((name) =>
    withHeader([...WRITES, ...READS], name, 'PATCH'),
  ),
  ...['stream-seq', 'producer-id', 'producer-epoch', 'producer-seq'].flatMap((name) =>
    withHeader([...KEY_WRITES, 'PUT streams/s', 'DELETE streams/s'], name, '1'),
  ),
  ...['stream-ttl', 'stream-expires-at', 'stream-closed', 'stream-forked-from'].flatMap((name) =>
    withHeader(['POST records', 'PUT keys/a'], name, '60'),
  ),
  ...withQuery(WRITES, '_method=PATCH'),
  ...withQuery(WRITES, 'partition=0'),
  ...withQuery(WRITES, 'offset=0'),
  ...withQuery(WRITES.slice(1), 'delay=1h'),
  ...['offset=0', 'live=sse'].flatMap((query) => withQuery(['GET keys/a', 'HEAD keys/a'], query)),
  ...['dealy=1h', 'Delay=1h', 'dely=1h', 'Key=a', 'kye=a'].map((query): Row => [`POST records?${query}`]),
  ...['keys=a', 'partiton=0', 'ofset=now', 'LIVE=sse'].map((query): Row => [`GET records?${query}`]),
  ['GET streams/s?offest=now'],
]

const IGNORED: readonly Row[] = [
  ...withQuery([...READS, ...WRITES], '_=1&token=t&relay=1&decay=1&delayed=true&alive=1&line=1&cursor=1'),
  ...withQuery(WRITES, 'live=true'),
  // An API key for `authorize`, where the path names the key.
  ...withQuery(['GET keys/a', 'PUT keys/a', 'GET streams/s', 'POST streams/s'], 'key=secret'),
  ...withHeader(WRITES, 'transfer-encoding', 'chunked'),
  ['POST records?key=a&Key=secret'],
  ['PUT keys/a', { 'x-http-method-override': 'put' }],
  ['PUT keys/a', { 'if-unmodified-since': DATE, 'if-match': '*' }],
  ...withHeader(READS, 'range', 'bytes=0-0'),
  ...withHeader(READS, 'if-modified-since', DATE),
  ...withHeader(READS, 'idempotency-key', 'i'),
  ...withHeader(READS, 'stream-ttl', '60'),
]

/** The two handlers serve one topic, so that one read shows whether anything was stored. */
function play(scene: (send: (row: Row) => Promise<Result>, records: Caller) => Promise<void>): Promise<void> {
  return playHttp({}, async ({ gateway }) => {
    const [records, streams] = [gateway(RECORDS), gateway({ maxLiveReaders: 1 })]
    await records.put('t/keys/a', 'first')
    await streams.put('t/streams/s', 'first')
    await scene(([line, headers]) => {
      const [method, path] = line.split(' ') as [string, string]
      const body = method === 'POST' || method === 'PUT' ? 'x' : undefined
      const caller = path.startsWith('streams') ? streams : records
      return caller.call(method, `t/${path}`, body, { ...TEXT, ...headers })
    }, records)
  })
}

describe('headers and parameters', () => {
  it('ignoring one would give a wrong result -> 400 that names it, and nothing is stored', () =>
    play(async (send, records) => {
      for (const row of REFUSED) {
        const { status, text } = await send(row)
        const name = Object.keys(row[1] ?? {})[0] ?? /\?(\w+)/.exec(row[0])![1]!
        expect([row, status]).toEqual([row, 400])
        if (!row[0].startsWith('HEAD')) expect(text.toLowerCase()).toContain(name.toLowerCase())
      }
      expect((await records.get('t/records')).json).toHaveLength(2)
    }))

  it('a harmless one -> the request is served', () =>
    play(async (send) => {
      for (const row of IGNORED) {
        await send(['PUT keys/a'])
        await send(['PUT streams/s'])
        expect([row, Math.floor((await send(row)).status / 100)]).toEqual([row, 2])
      }
    }))

  it('If-Match on a read -> 412 unless it lists the ETag of the response', () =>
    play(async (send) => {
      const statusOf = async (line: string, tags: string) => (await send([line, { 'if-match': tags }])).status
      for (const line of READS) {
        const { etag = '*' } = (await send([line])).headers
        const statuses = [
          await statusOf(line, '*'),
          await statusOf(line, `"a", ${etag}`),
          await statusOf(line, '"a"'),
        ]
        expect([line, statuses]).toEqual([line, [200, 200, 412]])
      }
      expect(await statusOf('GET keys/absent', '*')).toBe(404)
      // The handler has one place for a live reader, which a refused one must give back.
      for (let i = 0; i < 2; i++) expect(await statusOf('GET streams/s?offset=-1&live=sse', '"a"')).toBe(412)
    }))
})

describe('behind a compressing proxy', () => {
  it.each<[string, (etag: string) => string]>([
    ['nginx', (etag) => `W/${etag}`],
    ['Caddy or Apache, gzip', (etag) => etag.replace(/"$/, '-gzip"')],
    ['Caddy, zstd', (etag) => etag.replace(/"$/, '-zstd"')],
    ['Apache, Brotli', (etag) => etag.replace(/"$/, '-br"')],
    ['two proxies', (etag) => `W/${etag.replace(/"$/, '-gzip-br"')}`],
  ])('an ETag as changed by %s -> names the same version, and no other', (_, change) =>
    play(async (send) => {
      for (const line of ['GET keys/a', 'GET records', 'GET streams/s']) {
        const tag = change((await send([line])).headers['etag']!)
        expect((await send([line, { 'if-none-match': `${tag}, "a"`, 'if-match': tag }])).status).toBe(304)
        await send([line.includes('streams') ? 'POST streams/s' : 'PUT keys/a'])
        expect((await send([line, { 'if-none-match': tag }])).status).toBe(200)
      }
      for (const line of ['PUT keys/a', 'POST records?key=a', 'DELETE keys/a']) {
        const row: Row = [line, { 'if-match': change((await send(['GET keys/a'])).headers['etag']!) }]
        expect([(await send(row)).status < 300, (await send(row)).status]).toEqual([true, 412])
      }
    }),
  )
})
