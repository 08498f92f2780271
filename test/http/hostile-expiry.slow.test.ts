// Records that a plain producer writes to the topic of the streams, or to that of their timers.

import { describe, expect, it } from 'vitest'
import { createLog } from '../../src/base/log.ts'
import { getKeys } from '../../src/formats/protocol/keys.ts'
import { bytes, type ProducerRecord, text, VltavaError } from '../../src/index.ts'
import { range, tap } from '../client/keys/scene.ts'
import { FEW_INTERNAL_PARTITIONS } from '../scenarios/recovery/operator.ts'
import { toArray } from '../support/promises.ts'
import { type HttpScene, playHttp } from './http-scene.ts'

const OPTIONS = { settings: FEW_INTERNAL_PARTITIONS }
const ID = 'hostile-id-0'
const NOT_UTF8 = Uint8Array.of(0xff, 0xfe)

const stateHeader = (state: object) => ({
  key: 'vltava-stream',
  value: JSON.stringify({ v: 1, id: ID, type: 'text/plain', count: 1, ...state }),
})

const stream = (state: object, record: Partial<ProducerRecord> = {}): ProducerRecord => ({
  topic: 't',
  key: JSON.stringify(state).slice(0, 100),
  value: 'x',
  headers: [stateHeader(state)],
  ...record,
})

const job = (record: Partial<ProducerRecord>): ProducerRecord => ({
  topic: 'expiry.t',
  key: 'k',
  value: ID,
  ...record,
})

const BAD_KEYS = [null, '', NOT_UTF8, 'k'.repeat(4_097), 'k'.repeat(1_000_000)]

/** The function gets the id of the stream at the path `before`. */
const HOSTILE: readonly (readonly [
  name: string,
  records: (id: string) => ProducerRecord[],
  skippedIn: string[],
])[] = [
  [
    'extreme times',
    () => [
      ...[0, 1_800_000_000, Number.MAX_SAFE_INTEGER].flatMap((ms) => [
        stream({ expiresAt: ms }),
        stream({ endsAt: ms }),
      ]),
      stream({ ttl: Number.MAX_SAFE_INTEGER }),
      stream({ ttl: 0 }, { timestampMs: 0 }),
      stream({ ttl: 1 }, { timestampMs: 8e15 }),
    ],
    [],
  ],
  [
    'keys that are no paths',
    () => [...BAD_KEYS, 'k'.repeat(2_000_000)].map((key) => stream({ ttl: 1 }, { key })),
    ['t'],
  ],
  [
    'values and states that are missing, invalid or huge',
    () => [
      stream({ ttl: 1 }, { value: null }),
      stream({ ttl: 2 }, { value: NOT_UTF8 }),
      stream({ ttl: -1 }),
      stream({ ttl: 3 }, { value: new Uint8Array(8_000_000) }),
      stream({ ttl: 1, seq: 's'.repeat(2_000_000) }),
      ...[NOT_UTF8, null, 'null', '['.repeat(10_000)].map((value) =>
        stream({}, { headers: [{ key: 'vltava-stream', value }] }),
      ),
    ],
    ['t'],
  ],
  [
    "the stream's id at other keys",
    (id) => [stream({ id, ttl: 1e9 }), stream({ id, ttl: 0 }), job({ value: id })],
    [],
  ],
  [
    'the headers of an erasure',
    () =>
      [
        { key: 'vltava-id', value: `erase-${ID}` },
        { key: 'vltava-erased', value: '' },
      ].map((header) => stream({}, { key: header.key, headers: [header, stateHeader({ ttl: 0 })] })),
    [],
  ],
  ['jobs with keys that are no paths', () => BAD_KEYS.map((key) => job({ key })), ['expiry.t']],
  [
    'jobs with values that are no ids',
    () => [null, '', NOT_UTF8, 'v'.repeat(1_000_000)].map((value) => job({ key: 'before', value })),
    ['expiry.t'],
  ],
  [
    'jobs for the stream with extreme timestamps',
    (id) => [0, 8e15].map((timestampMs) => job({ key: 'before', value: id, timestampMs })),
    [],
  ],
]

async function storedPaths({ client }: HttpScene, keys = ['before', 'after']): Promise<unknown[]> {
  const records = await toArray(client.topic('t', { value: bytes() }).records({ keys, follow: false }))
  return records.map(({ key }) => key)
}

/** Starts a gateway that erases, and creates the stream `before`, which expires after 11 seconds. */
async function begin({ gateway, sleep }: HttpScene) {
  const logged: { readonly event: string; readonly topic: unknown }[] = []
  const log = createLog((_level, event, fields) => void logged.push({ event, topic: fields['topic'] }))
  const one = gateway({ eraseExpired: true }, { options: { log } })
  const { offset } = await one.put('t/streams/before', 'secret', { 'stream-ttl': '10' })
  await sleep(5_000)
  const topicsOf = (event: string) => [
    ...new Set(logged.filter((line) => line.event === event).map(({ topic }) => topic)),
  ]
  return { one, id: offset.slice(-12), topicsOf }
}

describe('HTTP-09: the erasure of expired streams', () => {
  it.each(HOSTILE)('%s -> the streams before and after them are erased', (_, records, skippedIn) =>
    playHttp(OPTIONS, async (stage) => {
      const { one, id, topicsOf } = await begin(stage)
      const producer = stage.client.producer({ compression: 'gzip' })
      for (const record of records(id)) await producer.send(record)
      await one.put('t/streams/after', 'secret', { 'stream-ttl': '1' })
      await stage.sleep(10_000)
      expect(await storedPaths(stage)).toEqual([])
      expect([topicsOf('stream-expiry-skipped'), topicsOf('stream-expiry-failed')]).toEqual([skippedIn, []])
    }),
  )

  it('an open transaction in both topics, and many jobs that wait for it -> the others are erased, and these after it', () =>
    playHttp(OPTIONS, async (stage) => {
      const { client, sleep } = stage
      const { one } = await begin(stage)
      const keys = range(200).map((index) => `held-${index}`)
      await client.transaction(
        async (tx) => {
          await Promise.all([...keys.map((key) => tx.send(stream({ ttl: 0 }, { key }))), tx.send(job({}))])
          await sleep(1_000)
          await one.put('t/streams/after', 'secret', { 'stream-ttl': '1' })
          await sleep(50_000)
          for (const key of ['before', 'after'])
            expect(await client.topic('t', { value: bytes() }).get(key)).toBeNull()
        },
        { timeoutMs: 120_000 },
      )
      await sleep(20_000)
      expect(await storedPaths(stage, ['before', 'after', keys[0]!, keys.at(-1)!])).toEqual([])
    }))

  it('a failure of the cluster -> logged, and tried again', () =>
    playHttp(OPTIONS, async (stage) => {
      const { topicsOf } = await begin(stage)
      tap(getKeys).next.push(() => Promise.reject(new VltavaError('TOPIC_AUTHORIZATION_FAILED')))
      await stage.sleep(10_000)
      expect([await storedPaths(stage), topicsOf('stream-expiry-failed')]).toEqual([['before'], ['t']])
      await stage.sleep(10_000)
      expect(await storedPaths(stage)).toEqual([])
    }))

  it('the groups and a timer of an older gateway, which stopped at an early expiry -> a new one erases all', () =>
    playHttp(OPTIONS, async (stage) => {
      const { client, gateway, sleep } = stage
      const due = client.topic('expiry.t', { value: text() })
      await due.create({ queue: true })
      const older = due.work('expiry.t.eraser', () => {}, { deadLetter: false })
      await older.ready()
      await older.close()
      const one = gateway()
      const { offset } = await one.put('t/streams/before', 'secret', { 'stream-ttl': '1' })
      await due.send(offset.slice(-12), { key: 'before', timerId: offset.slice(-12), delay: '2s' })
      await one.put('t/streams/early', 'secret', { 'stream-expires-at': '1970-01-21T20:00:00Z' })
      await one.put('t/streams/after', 'secret', { 'stream-ttl': '1' })
      await gateway({ eraseExpired: true }).get('/')
      await sleep(10_000)
      expect(await storedPaths(stage, ['before', 'early', 'after'])).toEqual([])
    }))
})
