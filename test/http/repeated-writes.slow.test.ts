// Senders repeat writes. A repeat with an id gets the first outcome, and a refused body leaves nothing that a repeat would duplicate.
import { describe, expect, it } from 'vitest'
import { text } from '../../src/index.ts'
import { type Caller, playHttp, RECORDS, type Result } from './http-scene.ts'

const LINES = { 'content-type': 'application/x-ndjson' }

const METHODS = ['POST', 'PUT', 'DELETE'] as const
const CONDITIONS = ['none', 'If-Match: etag', 'If-Match: *', 'If-None-Match: *'] as const
const BETWEEN = { nothing: [], write: ['PUT'], deletion: ['DELETE'], both: ['DELETE', 'PUT'] } as const

function write(caller: Caller, method: string, key: string, headers = {}): Promise<Result> {
  const path = method === 'POST' ? `t/records?key=${key}` : `t/keys/${key}`
  return caller.call(method, path, method === 'DELETE' ? undefined : 'value', headers)
}

describe('a repeated Idempotency-Key', () => {
  it.each(METHODS)(
    'HTTP-01: %s with each condition, after each change and a failover -> the first outcome',
    (method) =>
      playHttp({}, async ({ gateway, stage, leader }) => {
        const one = gateway(RECORDS)
        const sent: { key: string; headers: object; first: Result }[] = []
        for (const condition of CONDITIONS)
          for (const [change, methods] of Object.entries(BETWEEN)) {
            const key = encodeURIComponent(`${condition}, then ${change}`)
            const [name = '', value] = condition.split(': ')
            const etag = name === 'If-None-Match' ? '' : (await write(one, 'PUT', key)).headers['etag']
            const headers = { 'idempotency-key': 'i', ...(value && { [name]: value === '*' ? value : etag }) }
            sent.push({ key, headers, first: await write(one, method, key, headers) })
            for (const other of methods) await write(one, other, key)
          }
        const before = (await one.get('t/records')).json
        const repeatAll = async (caller: Caller): Promise<void> => {
          for (const { key, headers, first } of sent) {
            const {
              status,
              text: body,
              headers: { etag },
            } = await write(caller, method, key, headers)
            expect([key, first.status]).toEqual([key, method === 'DELETE' ? 204 : 200])
            const receipt = first.text.replace('"duplicate":false', '"duplicate":true')
            expect([key, status, body, etag]).toEqual([key, first.status, receipt, first.headers['etag']])
          }
          expect((await caller.get('t/records')).json).toEqual(before)
        }
        await repeatAll(one)
        stage.node(leader).kill()
        await repeatAll(gateway(RECORDS))
      }),
  )

  it.each(METHODS)(
    '%s with If-Match: * and a new id, for an absent key -> 412, which does not use up the id',
    (method) =>
      playHttp({}, async ({ gateway }) => {
        const one = gateway(RECORDS)
        const headers = { 'if-match': '*', 'idempotency-key': 'i' }
        expect(await write(one, method, 'a', headers)).toMatchObject({
          status: 412,
          json: { definite: true, message: expect.stringContaining('the key is absent') },
        })
        await write(one, 'PUT', 'a')
        expect((await write(one, method, 'a', headers)).status).toBeLessThan(300)
        expect((await one.get('t/records')).json).toHaveLength(2)
      }),
  )
})

describe('an NDJSON body whose last line is near the limit', () => {
  const LIMIT = 2_000
  const KEY = 'k'.repeat(100)

  it.each([
    ['without a key', '', {}],
    ['with a key', `?key=${KEY}`, {}],
    ['with a delay', `?key=${KEY}&delay=1s`, {}],
    ['with a delay, to a topic that compresses', '?delay=1s', { 'compression.type': 'gzip' }],
  ])(
    '%s -> stored whole exactly if that line alone is, and else 413 with nothing stored',
    (_, query, configs) =>
      playHttp(
        {
          configs: { 'key.index': 'false', 'max.message.bytes': String(LIMIT), ...configs },
          settings: { 'timer.topic.num.partitions': 1 },
        },
        async ({ gateway, client, sleep }) => {
          const one = gateway({ ...RECORDS, storedHeaders: ['x-event'] })
          const post = (body: string) =>
            one.post(`t/records${query}`, body, { ...LINES, 'x-event': 'é'.repeat(50) })
          // Finds the longest line that is stored alone.
          let [fits, fails, storedCount] = [1, LIMIT - 2, 0]
          while (fails - fits > 1) {
            const length = (fits + fails) >> 1
            if ((await post('7'.repeat(length))).status < 300) [fits, storedCount] = [length, storedCount + 1]
            else fails = length
          }
          expect((await post(`1\n${'7'.repeat(fits)}`)).status).toBeLessThan(300)
          for (const length of [fails, LIMIT - 2])
            expect(await post(`1\n${'7'.repeat(length)}`)).toMatchObject({
              status: 413,
              json: { definite: true, message: expect.stringMatching(/^Record 2/) },
            })
          await sleep(3_000)
          let count = 0
          for await (const _record of client.topic('t', { value: text() }).records({ follow: false })) count++
          expect(count).toBe(storedCount + 2)
        },
      ),
  )
})
