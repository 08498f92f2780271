// The ranges of a share partition against one entry for each record.
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { offsetsOf, Queue } from './partitions.ts'

const LIMIT = 3
const LOCK_MS = 1_000
const BACKOFF_MS = 100

interface Entry {
  state: 'available' | 'acquired' | 'backoff' | 'archiving' | 'done'
  count: number
  member?: string
  dueMs?: number
}

const member = fc.constantFrom('a', 'b', 'c')
const step = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.record({ do: fc.constant('acquire'), member, count: fc.integer({ min: 1, max: 8 }) }),
  },
  {
    weight: 6,
    arbitrary: fc.record({
      do: fc.constant('ack'),
      pick: fc.nat(),
      length: fc.integer({ min: 1, max: 3 }),
      type: fc.constantFrom('accept', 'release', 'reject', 'renew', 'return'),
    }),
  },
  // Whole multiples of the backoff's step, so that rounding moves no due time.
  fc.record({ do: fc.constant('pass'), ms: fc.constantFrom(100, 600) }),
  fc.record({ do: fc.constant('close'), member }),
  fc.record({ do: fc.constantFrom('failover', 'letters') }),
)

it('Q-11: any deliveries, acknowledgements, expiries and failovers -> each record is in the state of the model', () => {
  fc.assert(
    fc.property(fc.array(step, { minLength: 30, maxLength: 120 }), (steps) => {
      const policy = {
        deliveryCountLimit: LIMIT,
        lockDurationMs: LOCK_MS,
        backoffMs: BACKOFF_MS,
        backoffMaxMs: BACKOFF_MS,
        locksMax: 12,
      }
      const queue = new Queue(40, policy)
      queue.nowMs = 0
      const model: Entry[] = Array.from({ length: 40 }, () => ({ state: 'available', count: 0 }))
      const end = (entry: Entry, state: Entry['state']) => {
        entry.state = entry.count >= LIMIT ? 'archiving' : state
        entry.dueMs = queue.nowMs + BACKOFF_MS
      }
      const takeBack = (entry: Entry) => Object.assign(entry, { state: 'available', count: entry.count - 1 })
      for (const one of steps) {
        const held = model.filter(({ state }) => state === 'acquired')
        if (one.do === 'acquire') {
          const acquired = queue.acquire(one.member, one.count)
          expect(offsetsOf(acquired).length).toBeLessThanOrEqual(Math.min(one.count, 12 - held.length))
          if (held.length === 0)
            expect(acquired.length > 0).toBe(model.some(({ state }) => state === 'available'))
          for (const range of acquired)
            for (const offset of offsetsOf([range])) {
              expect(model[offset]).toMatchObject({ state: 'available', count: range.deliveryCount - 1 })
              model[offset] = {
                state: 'acquired',
                count: range.deliveryCount,
                member: one.member,
                dueMs: queue.nowMs + LOCK_MS,
              }
            }
        } else if (one.do === 'ack' && held.length > 0) {
          const first = model.indexOf(held[one.pick % held.length]!)
          const entries = model.slice(first, first + one.length)
          const owner = entries[0]!.member!
          const isHeld = entries.every(({ state, member }) => state === 'acquired' && member === owner)
          expect(queue.ack(owner, one.type, first, first + entries.length - 1) === null).toBe(isHeld)
          for (const entry of isHeld ? entries : []) {
            if (one.type === 'release') end(entry, 'backoff')
            else if (one.type === 'renew') entry.dueMs = queue.nowMs + LOCK_MS
            else if (one.type === 'return') takeBack(entry)
            else entry.state = one.type === 'accept' ? 'done' : 'archiving'
          }
        } else if (one.do === 'pass') {
          queue.pass(one.ms)
          for (const entry of model)
            if (['acquired', 'backoff'].includes(entry.state) && entry.dueMs! <= queue.nowMs)
              end(entry, 'available')
        } else if (one.do === 'close') {
          queue.core.releaseMember(one.member, 'release')
          for (const entry of held) if (entry.member === one.member) end(entry, 'available')
        } else if (one.do === 'failover') {
          queue.failOver()
          for (const entry of held) takeBack(entry)
        } else if (one.do === 'letters') {
          queue.core.onDeadLettersWritten(0, 39)
          for (const entry of model) if (entry.state === 'archiving') entry.state = 'done'
        }
        const { endOffset, ranges } = queue.core.state
        const actual = model.map((_, offset) => (offset < endOffset ? 'done' : 'available 0')) as string[]
        for (const range of ranges)
          for (const offset of offsetsOf([range])) actual[offset] = `${range.state} ${range.deliveryCount}`
        expect(actual.join()).toBe(
          model.map(({ state, count }) => (state === 'done' ? state : `${state} ${count}`)).join(),
        )
        expect(queue.core.summary.acquiredCount).toBe(
          model.filter(({ state }) => state === 'acquired').length,
        )
      }
    }),
    { seed: 932, numRuns: 100 },
  )
})
