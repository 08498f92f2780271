import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import {
  decodeTransactionRecord,
  encodeTransactionRecord,
} from '../../../src/core/transactions/record-format.ts'
import {
  ASSIGNED_EPOCH_MAX,
  abortByCoordinator,
  addPartitions,
  checkPartitions,
  complete,
  currentProducer,
  endTransaction,
  initProducer,
  isExpired,
  isPrepared,
  type TransactionMetadata,
  type Transition,
  type TransitionContext,
} from '../../../src/core/transactions/transactional-id.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import {
  AUTOMATIC_TRANSACTIONAL_ID_EXPIRATION_MS,
  MAX_MESSAGE_BYTES_DEFAULT,
  PARTITIONS_PER_TRANSACTION_MAX,
  TOPICS_PER_TRANSACTION_MAX,
} from '../../../src/model/limits.ts'
import type { ProducerIdAndEpoch } from '../../../src/model/transactions.ts'
import { randomElement } from '../../../src/testing/process/random-choices.ts'

const transactionalId = 'billing'
const orders = (partition: number) => ({ topic: 'orders', topicId: 'AAAAAAAAAAAAAAAAAAAAAQ', partition })
const show = ({ producerId, producerEpoch }: ProducerIdAndEpoch) => `${producerId}/${producerEpoch}`

/** One id. Every state passes through the record format, as if the coordinator failed over after each write. */
class Coordinator {
  stored!: TransactionMetadata
  #nextProducerId = 1

  constructor(firstEpoch = 0) {
    this.run('init')
    this.stored = { ...this.stored, producerEpoch: firstEpoch }
  }

  /** Takes steps such as `commit2 1/0`: a request with its version, and the caller's id and epoch. Returns the last response. */
  run(steps: string): string {
    return steps
      .split(', ')
      .map((step) => this.#step(step, null))
      .at(-1)!
  }

  #step(step: string, newProducerId: number | null): string {
    try {
      const transition = this.#transition(step, { wallMs: 5_000, newProducerId })
      if (transition.kind === 'allocate-producer-id') return this.#step(step, this.#nextProducerId++)
      this.stored = decodeTransactionRecord(
        encodeTransactionRecord({ transactionalId, value: transition.next }),
      )!.value!
      expect(this.stored).toEqual(transition.next)
      return transition.kind === 'respond' ? show(currentProducer(this.stored)) : 'waits'
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      return error.code
    }
  }

  #transition(step: string, ctx: TransitionContext): Transition {
    const { stored } = this
    const [verb = '', id, epoch, partition = 0] = step.split(/[ /]/)
    const producer = { transactionalId, producerId: Number(id), producerEpoch: Number(epoch) }
    const request = { ...producer, partitions: [orders(Number(partition))] }
    const current = id === undefined ? null : producer
    if (verb === 'init')
      return initProducer(
        stored,
        { transactionalId, transactionTimeoutMs: 60_000, current, automatic: false },
        ctx,
      )
    if (verb === 'add') return addPartitions(stored, request, ctx)
    if (verb === 'check') return checkPartitions(stored, request)
    if (verb === 'markers') return { kind: 'respond', next: complete(stored, ctx.wallMs) }
    if (verb === 'timeout') return { kind: 'respond', next: abortByCoordinator(stored, ctx.wallMs) }
    return endTransaction(
      stored,
      { ...producer, commit: verb.startsWith('commit'), version: verb.endsWith('2') ? 2 : 1 },
      ctx,
    )
  }
}

function expectOutcome(steps: string, response: string, state: string, firstEpoch = 0): void {
  const coordinator = new Coordinator(firstEpoch)
  expect([coordinator.run(steps), coordinator.stored.state]).toEqual([response, state])
}

describe('requests', () => {
  it.each([
    ['init', '1/1', 'empty'],
    ['init 1/0', '1/1', 'empty'],
    ['init 1/0, init 1/0', '1/1', 'empty'],
    ['init 1/0, init, init 1/1', 'PRODUCER_FENCED', 'empty'],
    ['init 9/0', 'PRODUCER_FENCED', 'empty'],
    ['add 1/0, init', 'waits', 'prepare-abort'],
    ['add 1/0, init, markers, init', '1/2', 'empty'],
    ['add 1/0, init 1/0, markers, init 1/0, init 1/0', '1/2', 'empty'],
    ['add 1/0, init, markers, init 1/0', 'PRODUCER_FENCED', 'complete-abort'],
    ['add 1/0, init, markers, abort2 1/0', 'PRODUCER_FENCED', 'complete-abort'],
    ['add 1/0, timeout, init, markers, abort2 1/0', 'PRODUCER_FENCED', 'complete-abort'],
    ['add 1/0, commit2 1/0, init', 'waits', 'prepare-commit'],
    ['add 9/0', 'INVALID_PRODUCER_ID_MAPPING', 'empty'],
    ['add 1/1', 'PRODUCER_FENCED', 'empty'],
    ['check 1/0', 'TRANSACTION_ABORTABLE', 'empty'],
    ['add 1/0, check 1/0', '1/0', 'ongoing'],
    ['add 1/0, check 1/0/1', 'TRANSACTION_ABORTABLE', 'ongoing'],
    ['add 1/0, abort1 1/0, check 1/0', 'CONCURRENT_TRANSACTIONS', 'prepare-abort'],
    ['add 1/0, abort1 1/0, markers, check 1/0', 'TRANSACTION_ABORTABLE', 'complete-abort'],
    ['abort1 1/0', 'INVALID_TXN_STATE', 'empty'],
    ['abort2 1/0, abort2 1/0', '1/1', 'complete-abort'],
    ['commit2 1/0', 'INVALID_TXN_STATE', 'empty'],
    ['add 1/0, commit2 1/0, markers, commit2 1/1', 'INVALID_TXN_STATE', 'complete-commit'],
    ['add 1/0, timeout, commit1 1/0', 'PRODUCER_FENCED', 'prepare-abort'],
    ['add 1/0, timeout, commit2 1/0', 'INVALID_TXN_STATE', 'prepare-abort'],
    ['add 1/0, timeout, abort2 1/0', '1/1', 'prepare-abort'],
    ['add 1/0, timeout, markers, add 1/0', 'PRODUCER_FENCED', 'complete-abort'],
    ['add 1/0, timeout, markers, init 1/0', '1/2', 'empty'],
  ])('%s -> %s in state %s', (steps, response, state) => expectOutcome(steps, response, state))

  it.each([
    ['commit1 1/0, commit1 1/0', '1/0', 'prepare-commit'],
    ['commit1 1/0, markers, commit1 1/0', '1/0', 'complete-commit'],
    ['commit1 1/0, abort1 1/0', 'INVALID_TXN_STATE', 'prepare-commit'],
    ['abort1 1/0, markers, commit1 1/0', 'INVALID_TXN_STATE', 'complete-abort'],
    ['commit2 1/0, commit2 1/0', '1/1', 'prepare-commit'],
    ['commit2 1/0, markers, commit2 1/0', '1/1', 'complete-commit'],
    ['commit2 1/0, markers, init 1/0, commit2 1/0', '1/1', 'complete-commit'],
    ['commit2 1/0, markers, abort2 1/0', 'INVALID_TXN_STATE', 'complete-commit'],
    ['abort2 1/0, commit2 1/0', 'INVALID_TXN_STATE', 'prepare-abort'],
  ])('TXN-08: a second EndTxn: %s -> %s in state %s', (steps, response, state) =>
    expectOutcome(`add 1/0, ${steps}`, response, state),
  )

  it.each(['commit2', 'abort2'])('TX-04, TXN-07: a late %s during the next transaction -> fenced', (end) =>
    expectOutcome(`add 1/0, ${end} 1/0, markers, add 1/1, ${end} 1/0`, 'PRODUCER_FENCED', 'ongoing'),
  )

  it.each(['add 1/1', 'abort2 1/1'])('TX-11: %s before the markers are written -> waits', (step) =>
    expectOutcome(`add 1/0, commit2 1/0, ${step}`, 'waits', 'prepare-commit'),
  )

  it.each(['commit2 1/0, markers, commit1 1/0', 'commit1 1/0, markers, commit2 1/0'])(
    'TX-12: a commit in both versions: %s -> succeeds',
    (steps) => expectOutcome(`add 1/0, ${steps}`, '1/1', 'complete-commit'),
  )

  it.each([
    ['commit2 1/32766', '2/0', 'prepare-commit'],
    ['commit2 1/32766, commit2 1/32766', '2/0', 'prepare-commit'],
    ['commit2 1/32766, add 2/0', 'waits', 'prepare-commit'],
    ['commit2 1/32766, markers, commit2 1/32766', '2/0', 'complete-commit'],
    ['commit2 1/32766, markers, commit1 1/32766', '2/0', 'complete-commit'],
    ['abort2 1/32766, markers, add 2/0', '2/0', 'ongoing'],
    ['timeout, abort2 1/32766', 'waits', 'prepare-abort'],
    ['timeout, markers, abort2 1/32766, abort2 1/32766', '2/0', 'complete-abort'],
    ['timeout, markers, init 1/32766, init 1/32766', '2/0', 'empty'],
    ['timeout, markers, add 1/32767', 'PRODUCER_FENCED', 'complete-abort'],
    ['init, init, init, markers, init', '2/0', 'empty'],
  ])('TX-09, TX-10: at the last epoch, %s -> %s in state %s', (steps, response, state) =>
    expectOutcome(`add 1/32765, commit2 1/32765, markers, add 1/32766, ${steps}`, response, state, 32_765),
  )

  it('InitProducerId with a new timeout after a lost EndTxn response -> the timeout applies', () => {
    const coordinator = new Coordinator()
    coordinator.run('add 1/0, commit2 1/0, markers')
    coordinator.stored = { ...coordinator.stored, timeoutMs: 5 }
    expect([coordinator.run('init 1/0'), coordinator.stored.timeoutMs]).toEqual(['1/1', 60_000])
  })

  it('TX-09: random, repeated and late requests around the last epoch -> every response agrees with the markers', () => {
    let commits = 0
    for (let seed = 1; seed <= 100; seed++) {
      const random = seededRandom(seed)
      const coordinator = new Coordinator(ASSIGNED_EPOCH_MAX - 2)
      const issued = new Set([show(coordinator.stored)])
      const committed = new Map<string, boolean>()
      for (let i = 0; i < 40; i++) {
        const before = coordinator.stored
        const caller = randomElement(random, [...issued].slice(-2))
        const requests = ['add', 'add', 'add', 'commit2', 'commit2', 'abort2', 'init'].map(
          (verb) => `${verb} ${caller}`,
        )
        const events = isPrepared(before)
          ? ['markers', 'markers']
          : before.state === 'ongoing'
            ? ['timeout']
            : []
        const step = randomElement(random, [...requests, ...events, 'init'])
        const response = coordinator.run(step)
        const after = coordinator.stored
        if (isPrepared(before) && step !== 'markers')
          expect(after).toEqual({ ...before, previous: after.previous })
        if (after.state === 'ongoing') expect(committed.has(show(after))).toBe(false)
        else if (before.state === 'ongoing') {
          expect(after).toMatchObject({
            producerId: before.producerId,
            producerEpoch: before.producerEpoch + 1,
            partitions: before.partitions,
          })
          committed.set(show(before), after.state === 'prepare-commit')
        }
        if (step.startsWith('commit') && response === 'INVALID_TXN_STATE')
          expect(committed.get(caller)).not.toBe(true)
        if (!response.includes('/') || events.includes(step)) continue
        expect(response).not.toContain('32767')
        issued.add(response)
        if (/^(commit|abort)/.test(step))
          expect(committed.get(caller) ?? false).toBe(step.startsWith('commit'))
      }
      commits += [...committed.values()].filter(Boolean).length
    }
    expect(commits).toBeGreaterThan(50)
  })
})

describe('limits', () => {
  const add = (count: number, topics: number) => {
    const { stored } = new Coordinator()
    const partitions = Array.from({ length: count }, (_, partition) => ({
      topic: String(partition % topics).padStart(249, 't'),
      topicId: `${String(partition % topics).padStart(21, 'A')}A`,
      partition,
    }))
    return addPartitions(
      stored,
      { ...stored, partitions: [...partitions, ...partitions] },
      { wallMs: 0, newProducerId: null },
    )
  }

  it('the largest transaction -> its record fits into a batch; a larger one is refused', () => {
    const { next } = add(PARTITIONS_PER_TRANSACTION_MAX, TOPICS_PER_TRANSACTION_MAX) as {
      next: TransactionMetadata
    }
    const record = encodeTransactionRecord({ transactionalId, value: next })
    expect(record.value!.length).toBeLessThan(MAX_MESSAGE_BYTES_DEFAULT - 10_000)
    expect(decodeTransactionRecord(record)!.value!.partitions).toHaveLength(PARTITIONS_PER_TRANSACTION_MAX)
    expect(() => add(PARTITIONS_PER_TRANSACTION_MAX + 1, 1)).toThrow('Split it')
    expect(() => add(TOPICS_PER_TRANSACTION_MAX + 1, TOPICS_PER_TRANSACTION_MAX + 1)).toThrow('Split it')
  })

  it.each([
    ['empty', false, 1e9 - 1, false],
    ['complete-commit', false, 1e9, true],
    ['complete-abort', true, AUTOMATIC_TRANSACTIONAL_ID_EXPIRATION_MS, true],
    ['ongoing', true, 1e10, false],
    ['prepare-commit', false, 1e10, false],
  ] as const)('expiry: %s, automatic %s, idle for %d ms -> %s', (state, automatic, idleMs, expected) => {
    expect(isExpired({ ...new Coordinator().stored, state, automatic }, 5_000 + idleMs, 1e9)).toBe(expected)
  })
})
