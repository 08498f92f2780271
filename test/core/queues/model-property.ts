import fc from 'fast-check'
import { expect } from 'vitest'
import { statusAt } from '../../../src/core/queues/job-status.ts'
import type { AcknowledgeType } from '../../../src/model/queues/share-state.ts'
import { offsetsOf, Queue } from './partitions.ts'

const RECORDS = 40
const POLICY = {
  deliveryCountLimit: 3,
  lockDurationMs: 1_000,
  backoffMs: 100,
  backoffMaxMs: 100,
  locksMax: 12,
}

interface Entry {
  state: 'available' | 'acquired' | 'backoff' | 'archiving' | 'done'
  count: number
  member?: string
  dueMs?: number
  outcome?: 'cancelled' | 'failed'
}

/** Each step goes to both the share partition and the model. */
class Pair {
  readonly #queue = new Queue(RECORDS, POLICY)
  readonly #model: Entry[] = Array.from({ length: RECORDS }, () => ({ state: 'available', count: 0 }))

  readonly #historyMax: number

  constructor(historyMax: number) {
    this.#historyMax = historyMax
    this.#queue.nowMs = 0
  }

  acquire(member: string, count: number): void {
    const heldCount = this.#in('acquired').length
    const acquired = this.#queue.acquire(member, count)
    expect(offsetsOf(acquired).length).toBeLessThanOrEqual(Math.min(count, POLICY.locksMax - heldCount))
    if (heldCount === 0) expect(acquired.length > 0).toBe(this.#in('available').length > 0)
    const dueMs = this.#queue.nowMs + POLICY.lockDurationMs
    for (const range of acquired)
      for (const offset of offsetsOf([range])) {
        expect(this.#model[offset]).toEqual(
          expect.objectContaining({ state: 'available', count: range.deliveryCount - 1 }),
        )
        this.#model[offset] = { state: 'acquired', count: range.deliveryCount, member, dueMs }
      }
  }

  acknowledge(pick: number, length: number, type: AcknowledgeType): void {
    const held = this.#in('acquired')
    if (held.length === 0) return
    const first = this.#model.indexOf(held[pick % held.length]!)
    const entries = this.#model.slice(first, first + length)
    const owner = entries[0]!.member!
    const isHeld = entries.every(({ state, member }) => state === 'acquired' && member === owner)
    expect(this.#queue.ack(owner, type, first, first + entries.length - 1) === null).toBe(isHeld)
    for (const entry of isHeld ? entries : []) {
      if (type === 'release') this.#endAttempt(entry, 'backoff')
      else if (type === 'renew') entry.dueMs = this.#queue.nowMs + POLICY.lockDurationMs
      else if (type === 'return') takeBack(entry)
      else entry.state = type === 'accept' || entry.outcome ? 'done' : 'archiving'
    }
  }

  cancel(first: number, length: number): void {
    const entries = this.#model.slice(first, first + length)
    const open = entries.filter(({ state, outcome }) => !outcome && state !== 'done' && state !== 'archiving')
    expect(
      this.#queue.core.cancel(first, first + entries.length - 1, ['available', 'backoff', 'acquired']),
    ).toBe(open.length)
    for (const entry of open)
      Object.assign(entry, { outcome: 'cancelled' }, entry.state !== 'acquired' && { state: 'done' })
  }

  pass(ms: number): void {
    this.#queue.pass(ms)
    for (const entry of [...this.#in('acquired'), ...this.#in('backoff')])
      if (entry.dueMs! <= this.#queue.nowMs) this.#endAttempt(entry, 'available')
  }

  close(member: string): void {
    this.#queue.core.releaseMember(member, 'release')
    for (const entry of this.#in('acquired'))
      if (entry.member === member) this.#endAttempt(entry, 'available')
  }

  failOver(): void {
    this.#queue.failOver()
    for (const entry of this.#in('acquired')) takeBack(entry)
  }

  writeLetters(): void {
    this.#queue.core.onDeadLettersWritten(0, RECORDS - 1)
    for (const entry of this.#in('archiving')) Object.assign(entry, { state: 'done', outcome: 'failed' })
  }

  expectEqual(): void {
    const { state, summary } = this.#queue.core
    const actual = this.#model.map((_, offset): string => (offset < state.endOffset ? 'done' : 'available 0'))
    for (const range of state.ranges)
      for (const offset of offsetsOf([range])) actual[offset] = `${range.state} ${range.deliveryCount}`
    expect(actual.join()).toBe(
      this.#model.map(({ state, count }) => (state === 'done' ? state : `${state} ${count}`)).join(),
    )
    expect(summary.acquiredCount).toBe(this.#in('acquired').length)
    const { history } = this.#queue.core
    history.entriesMax = this.#historyMax
    const wrong = this.#model.filter((entry, offset) => {
      if (entry.state !== 'done') return false
      const status = statusAt({ ...state, history: history.state }, offset)
      const isRight = status.state === (entry.outcome ?? 'succeeded')
      if (status.attempt === null)
        return this.#historyMax > RECORDS || !(isRight || status.state === 'unknown')
      return !isRight || status.attempt !== entry.count
    })
    expect(wrong).toEqual([])
  }

  #in(state: Entry['state']): Entry[] {
    return this.#model.filter((entry) => entry.state === state)
  }

  #endAttempt(entry: Entry, state: Entry['state']): void {
    entry.state = entry.count >= POLICY.deliveryCountLimit ? 'archiving' : state
    if (entry.outcome) entry.state = 'done'
    entry.dueMs = this.#queue.nowMs + POLICY.backoffMs
  }
}

function takeBack(entry: Entry): void {
  entry.state = entry.outcome ? 'done' : 'available'
  if (!entry.outcome) entry.count--
}

const member = fc.constantFrom('a', 'b', 'c')
const acquire = fc.tuple(member, fc.integer({ min: 1, max: 8 }))
const acknowledge = fc.tuple(
  fc.nat(),
  fc.integer({ min: 1, max: 3 }),
  fc.constantFrom('accept', 'release', 'reject', 'renew', 'return'),
)
const step = fc.oneof(
  { weight: 3, arbitrary: acquire.map((args) => (pair: Pair) => pair.acquire(...args)) },
  { weight: 6, arbitrary: acknowledge.map((args) => (pair: Pair) => pair.acknowledge(...args)) },
  fc
    .tuple(fc.nat(RECORDS - 1), fc.integer({ min: 1, max: 3 }))
    .map((args) => (pair: Pair) => pair.cancel(...args)),
  // Whole multiples of the backoff's step, so that rounding moves no due time.
  fc.constantFrom(100, 600).map((ms) => (pair: Pair) => pair.pass(ms)),
  member.map((name) => (pair: Pair) => pair.close(name)),
  fc.constantFrom(
    (pair: Pair) => pair.failOver(),
    (pair: Pair) => pair.writeLetters(),
  ),
)

export function checkAgainstModel(numRuns: number): void {
  const property = fc.property(
    fc.array(step, { minLength: 30, maxLength: 120 }),
    fc.constantFrom(3, 1_000),
    (steps, historyMax) => {
      const pair = new Pair(historyMax)
      for (const apply of steps) {
        apply(pair)
        pair.expectEqual()
      }
    },
  )
  fc.assert(property, { seed: 932, numRuns })
}
