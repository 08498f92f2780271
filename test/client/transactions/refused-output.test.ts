// Output of an exactlyOnce worker that passes the checks of its send, and is refused at the commit.

import { expect, it } from 'vitest'
import { errorOf } from '../../support/promises.ts'
import { textTopic, withTransactions } from '../shop.ts'
import { configs, expectDeadLetters } from './refused-output-checks.ts'

it('output with a future timestamp -> only its record is a dead letter, and no handler runs twice', () =>
  expectDeadLetters('INVALID_TIMESTAMP', { timestampMs: 9e12 }))

it(
  'refused output without deadLetter -> the worker commits all records before it, and stops',
  withTransactions({}, async (shop) => {
    await textTopic(shop.client, 'out').create({ configs })
    await shop.fill(30)
    const worker = textTopic(shop.client, 'orders').consume(
      'billing',
      ({ offset, tx }) =>
        tx.send({
          topic: 'out',
          value: '',
          ...(offset === 3 && { value: 'x'.repeat(50_000), timestampMs: 1 }),
        }),
      { from: 'beginning', exactlyOnce: true },
    )
    expect([(await errorOf(worker.done))?.code, await shop.resumesAt()]).toEqual(['INVALID_TIMESTAMP', [3]])
  }),
)
