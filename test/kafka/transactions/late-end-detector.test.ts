import { expect, it } from 'vitest'
import type { Clock } from '../../../src/base/clock.ts'
import { LateEndDetector } from '../../../src/kafka/transactions/producer-requests.ts'
import { KAFKA_TRACKED_PRODUCER_EPOCHS_MAX } from '../../../src/model/limits.ts'

const PRODUCER = { producerId: 0, producerEpoch: 0 }

/** Each step is a connection's letter and its request. A connection opens at its first step. */
function replay(steps: string) {
  let nowMs = 0
  const detector = new LateEndDetector({ monotonicMs: () => nowMs } as Clock)
  const connections: Record<string, { readonly openedAtMs: number }> = {}
  for (const step of steps.split(', ')) {
    const [name, request] = step.split(' ') as [string, 'open' | 'init' | 'add' | 'end']
    nowMs++
    connections[name] ??= { openedAtMs: nowMs }
    if (request !== 'open') detector.onAccepted(request, PRODUCER, connections[name])
  }
  return { detector, a: connections['A']! }
}

it.each([
  ['the only connection', false, 'A init, A add, A end, A add'],
  ['the newest connection', false, 'B init, B add, B end, B add, A open'],
  ['a connection that was replaced for a retry', true, 'A init, A add, B end, B add'],
  ['a replaced connection without earlier requests', true, 'C init, C add, A open, B end, B add'],
  ['a replaced connection, when another coordinator got the retry', true, 'A add, B add'],
  ["the long-lived connection of Flink's committer", false, 'A open, B init, B add'],
  ['one of two connections that are used in turn', false, 'A init, B add, A end, B add, B end, B add'],
  ['a connection whose producer is unknown here', false, 'A open, B open'],
])('TX-04: EndTxn on %s -> late: %s', (_, isLate, steps) => {
  const { detector, a } = replay(steps)
  expect(detector.isLate(PRODUCER, a)).toBe(isLate)
  expect(detector.isLate({ ...PRODUCER, producerEpoch: 1 }, a)).toBe(false)
})

it('more producers than the limit -> the least recently used is forgotten', () => {
  const { detector, a } = replay('A add, B end')
  const use = (producerId: number) =>
    detector.onAccepted('end', { ...PRODUCER, producerId }, { openedAtMs: 2 })
  for (let id = 1; id < KAFKA_TRACKED_PRODUCER_EPOCHS_MAX; id++) use(id)
  use(0)
  use(KAFKA_TRACKED_PRODUCER_EPOCHS_MAX)
  expect([0, 1, 2].map((producerId) => detector.isLate({ ...PRODUCER, producerId }, a))).toEqual([
    true,
    false,
    true,
  ])
})
