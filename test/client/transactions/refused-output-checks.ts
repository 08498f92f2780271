// Checks that a record whose output is refused becomes a dead letter.

import { expect } from 'vitest'
import type { ProducerRecord, VltavaError } from '../../../src/index.ts'
import { refund, textTopic, valuesOf, withTransactions } from '../shop.ts'

const VALUES = Array.from({ length: 30 }, (_, i) => String(i))
const BAD = ['3', '4', '17', '29']
const GOOD = VALUES.filter((value) => !BAD.includes(value))
export const configs = {
  'message.timestamp.before.max.ms': '3600000',
  'message.timestamp.after.max.ms': '3600000',
}

/** @param set configs that the output topic gets between the sends and the commit */
export const expectDeadLetters = (
  code: string,
  fault: Partial<ProducerRecord>,
  set?: Record<string, string>,
): Promise<void> =>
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
  })()
