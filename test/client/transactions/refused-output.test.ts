// Output of an exactlyOnce worker that passes the checks of its send, and is refused at the commit.
import { expect, it } from 'vitest'
import type { ProducerRecord, VltavaError } from '../../../src/index.ts'
import { errorOf } from '../groups/stage.ts'
import { refund, textTopic, valuesOf, withTransactions } from './stage.ts'

const VALUES = Array.from({ length: 30 }, (_, i) => String(i))
const BAD = ['3', '4', '17', '29']
const GOOD = VALUES.filter((value) => !BAD.includes(value))
/** Does not compress to 4 KiB. */
const NOISE = Array.from({ length: 2_000 }, (_, i) => Math.sin(i)).join()
const configs = { 'message.timestamp.before.max.ms': '3600000', 'message.timestamp.after.max.ms': '3600000' }

it.each<[string, string, Partial<ProducerRecord>, Record<string, string>?]>([
  ['a future timestamp', 'INVALID_TIMESTAMP', { timestampMs: 9e12 }],
  ['an old timestamp', 'INVALID_TIMESTAMP', { timestampMs: 1 }],
  ['a size above a lowered limit', 'RECORD_TOO_LARGE', { value: NOISE }, { 'max.message.bytes': '4096' }],
  ['no key, once the topic is compacted', 'INVALID_RECORD', { key: null }, { 'cleanup.policy': 'compact' }],
])('output with %s -> only its record is a dead letter, and no handler runs twice', (_, code, fault, set) =>
  withTransactions({}, async ({ client }, sim) => {
    await textTopic(client, 'out').create({ configs })
    await textTopic(client, 'orders').sendAll(VALUES.map((value) => ({ value })))
    const handled: string[] = []
    const failures: string[] = []
    const worker = textTopic(client, 'orders').consume(
      'billing',
      async ({ value, tx }) => {
        await tx.send(refund(value))
        await tx.send({ topic: 'out', key: value, value, ...(BAD.includes(value) && fault) })
        handled.push(value)
      },
      {
        from: 'beginning',
        exactlyOnce: true,
        consumer: { autoCommitIntervalMs: 2_000 },
        deadLetter: true,
        retry: { attempts: 3 },
        onError: (error, { offset, action }) =>
          failures.push(`${offset} ${(error as VltavaError).code} ${action}`),
      },
    )
    await Promise.race([worker.done, sim.until(() => handled.length === VALUES.length)])
    if (set !== undefined) await client.admin.alterConfigs({ topic: 'out', set })
    await Promise.race([
      worker.done,
      sim.until(() => worker.health().partitions[0]?.committed === VALUES.length),
    ])
    const stored = await Promise.all(
      ['out', 'refunds', 'dlq.orders.billing'].map((topic) => valuesOf(client, topic)),
    )
    expect([handled, ...stored]).toEqual([VALUES, GOOD, GOOD, BAD])
    expect(failures).toEqual(BAD.map((offset) => `${offset} ${code} dead-letter`))
  })(),
)

it(
  'refused output without deadLetter -> the worker commits all records before it, and stops',
  withTransactions({}, async (stage) => {
    await textTopic(stage.client, 'out').create({ configs })
    await stage.fill(30)
    const worker = textTopic(stage.client, 'orders').consume(
      'billing',
      ({ offset, tx }) =>
        tx.send({
          topic: 'out',
          value: '',
          ...(offset === 3 && { value: 'x'.repeat(50_000), timestampMs: 1 }),
        }),
      { from: 'beginning', exactlyOnce: true },
    )
    expect([(await errorOf(worker.done))?.code, await stage.resumesAt()]).toEqual(['INVALID_TIMESTAMP', [3]])
  }),
)
