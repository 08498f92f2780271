// The options `storedHeaders` and `idHeader`.
import { createHmac } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { createHandler } from '../../src/http/index.ts'
import { type Caller, JSON_BODY, playHttp, RECORDS } from './http-scene.ts'

const OPTIONS = { ...RECORDS, storedHeaders: ['X-Event', 'x-signature'], idHeader: 'X-Delivery' }
const LINES = { 'content-type': 'application/x-ndjson' }
const PLAIN = { configs: { 'key.index': 'false' }, settings: { 'timer.topic.num.partitions': 1 } }

/** The headers of each record whose names begin with `x-`, as the bytes' characters. */
async function storedHeaders(caller: Caller): Promise<Record<string, string>[]> {
  const records: { headers: { key: string; value: string; valueEncoding: 'utf8' | 'base64' }[] }[] = (
    await caller.get('t/records')
  ).json
  return records.map(({ headers }) =>
    Object.fromEntries(
      headers
        .filter(({ key }) => /^x-/i.test(key))
        .map(({ key, value, valueEncoding }) => [key, Buffer.from(value, valueEncoding).toString('latin1')]),
    ),
  )
}

describe('storedHeaders', () => {
  it('each kind of write -> the named headers that it has, byte for byte, and no others', () =>
    playHttp({ settings: PLAIN.settings }, async ({ gateway, sleep }) => {
      const one = gateway(OPTIONS)
      const values = ['push', '', Buffer.from('žluť').toString('latin1'), '\xff', 'line', 'late']
      const headers = (index: number) => ({ 'x-EVENT': values[index]!, 'x-other': 'no' })
      await one.post('t/records', 'a', headers(0))
      await one.post('t/records?key=a', 'a', headers(1))
      await one.put('t/keys/a', 'a', headers(2))
      await one.call('DELETE', 't/keys/a', undefined, headers(3))
      await one.post('t/records', '1\n2', { ...LINES, ...headers(4) })
      await one.post('t/records?delay=1s', 'a', headers(5))
      await sleep(3_000)
      await one.post('t/records', 'a')
      const expected = values.toSpliced(4, 0, 'line').map((value) => ({ 'x-event': value }))
      expect(await storedHeaders(one)).toEqual([...expected, {}])
    }))

  it.each([
    ['with', {}],
    ['without', PLAIN],
  ])('a signed body, in a topic %s an index -> the signature holds for the stored value', (_, options) =>
    playHttp(options, async ({ gateway }) => {
      const one = gateway(OPTIONS)
      const sign = (body: string) => createHmac('sha256', 'secret').update(body).digest('hex')
      const bodies = [
        ['\ufeff {"n": 1.0}\r\n', JSON_BODY],
        [' {"n": 18446744073709551616}\n', JSON_BODY],
        ['payload=%7B+%7D', { 'content-type': 'application/x-www-form-urlencoded' }],
      ] as const
      for (const [body, type] of bodies)
        await one.post('t/records', body, { ...type, 'x-signature': sign(body) })
      const values: { value: string }[] = (await one.get('t/records')).json
      expect(values).toHaveLength(3)
      expect(await storedHeaders(one)).toEqual(values.map(({ value }) => ({ 'x-signature': sign(value) })))
    }),
  )

  it('headers that are too large for the record, or in all lines together -> 413', () =>
    playHttp({ configs: { ...PLAIN.configs, 'max.message.bytes': '5000' } }, async ({ gateway }) => {
      const one = gateway(OPTIONS)
      const headers = { 'x-event': 'e'.repeat(4_000) }
      expect((await one.post('t/records', 'a'.repeat(1_000), headers)).status).toBe(413)
      expect((await one.post('t/records', '1\n'.repeat(1_000), { ...LINES, ...headers })).status).toBe(413)
      expect(await storedHeaders(one)).toEqual([])
    }))
})

describe('idHeader', () => {
  it('a redelivery without a key -> stored once; a request without the header -> stored each time', () =>
    playHttp({ partitions: 3 }, async ({ gateway }) => {
      const one = gateway(OPTIONS)
      const isDuplicate = async (headers: Record<string, string>) =>
        (await one.post('t/records', 'a', headers)).json.duplicate
      expect([
        await isDuplicate({ 'x-delivery': '1' }),
        await isDuplicate({ 'x-delivery': '1' }),
        await isDuplicate({ 'idempotency-key': '1' }),
        await isDuplicate({ 'idempotency-key': '1', 'x-delivery': '1' }),
        await isDuplicate({ 'x-delivery': '2' }),
        await isDuplicate({}),
        await isDuplicate({}),
      ]).toEqual([false, true, true, true, false, false, false])
      expect(await storedHeaders(one)).toHaveLength(4)
    }))

  it('an id that cannot be obeyed -> 400, and nothing is stored', () =>
    playHttp(PLAIN, async ({ gateway }) => {
      const one = gateway(OPTIONS)
      for (const [query, headers, message] of [
        ['', { 'x-delivery': '' }, /X-Delivery is empty/],
        ['', { 'x-delivery': '1', 'idempotency-key': '2' }, /X-Delivery and Idempotency-Key differ/],
        ['', { 'x-delivery': '1'.repeat(1025) }, /limit is 1024/],
        ['?delay=1s', { 'x-delivery': '1' }, /takes neither X-Delivery/],
        ['', { 'x-delivery': '1' }, /key index/],
      ] as const)
        expect(await one.post(`t/records${query}`, 'a', headers)).toMatchObject({
          status: 400,
          json: { message: expect.stringMatching(message) },
        })
      expect(await storedHeaders(one)).toEqual([])
    }))
})

it('credentials, a reserved header or no header name in either option -> INVALID_ARGUMENT', () =>
  playHttp({}, async ({ client }) => {
    const names = [
      'Authorization',
      'proxy-authorization',
      'COOKIE',
      'Content-Type',
      'Vltava-Id',
      '',
      'a b',
      'a:',
    ]
    for (const name of names)
      for (const option of [{ storedHeaders: [name] }, { idHeader: name }])
        expect(() => createHandler({ client, topics: ['t'], authorize: () => true, ...option })).toThrow(
          /except Authorization/,
        )
  }))
