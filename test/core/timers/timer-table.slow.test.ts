import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import {
  BLOCKED,
  HELD,
  type IdHash,
  type IndexedTimer,
  KeySearch,
  TimerSelection,
  TimerTable,
} from '../../../src/core/timers/timer-table.ts'

const NOW_MS = Date.UTC(2030, 0, 1)
const byPosition = (a: IndexedTimer, b: IndexedTimer): number => a.dueMs - b.dueMs || a.offset - b.offset

function select(
  table: TimerTable,
  options: ConstructorParameters<typeof TimerSelection>[0],
): readonly IndexedTimer[] {
  const selection = new TimerSelection(options)
  table.select(selection)
  return selection.earliest()
}

describe('TimerTable', () => {
  it.each([1, 2, 3])('seed %i: grows and drains -> the same as a list of timers', (seed) => {
    const random = seededRandom(seed)
    // Few values in each part, so that ids differ in only one of them.
    const ids = Array.from(
      { length: 3_000 },
      (_, i): IdHash => ({
        high: Math.imul(i >> 2, 0x9e3779b1),
        middle: i & 1 ? -1 : 0,
        low: i & 2 ? 255 : 0,
      }),
    )
    const table = new TimerTable('jobs')
    const model = new Map<IdHash, IndexedTimer>()
    for (let step = 0; step < 30_000; step++) {
      const id = ids[random.below(ids.length)]!
      const found = model.get(id)
      const action = random.below(1_000)
      if (action < (step < 12_000 ? 700 : 0)) {
        const timer = {
          ...id,
          topicId: 'jobs',
          offset: 2 ** 41 + step,
          dueMs: NOW_MS + random.below(500),
          flags: 0,
          keyHash: step,
        }
        table.set(timer, timer.offset, timer.dueMs, 0)
        model.set(id, timer)
      } else if (action < 800) {
        table.delete(id)
        model.delete(id)
      } else if (action < 999) {
        const [flag, isOn] = [action % 2 === 0 ? HELD : BLOCKED, action % 3 > 0]
        table.flag(id, flag, isOn)
        if (found) model.set(id, { ...found, flags: isOn ? found.flags | flag : found.flags & ~flag })
      } else {
        table.unblockAll()
        for (const [key, timer] of model) model.set(key, { ...timer, flags: timer.flags & ~BLOCKED })
      }
      if (step % 250 !== 0) continue
      const all = [...model.values()].sort(byPosition)
      const ready = all.filter(({ flags }) => flags === 0)
      const untilMs = NOW_MS + random.below(500)
      expect(table.get(id)).toEqual(model.get(id) ?? null)
      expect([table.size, table.blockedCount, table.firstDueMs, table.firstReadyMs]).toEqual([
        all.length,
        all.filter(({ flags }) => flags & BLOCKED).length,
        all[0]?.dueMs ?? Number.POSITIVE_INFINITY,
        ready[0]?.dueMs ?? Number.POSITIVE_INFINITY,
      ])
      expect(select(table, { limit: 20, untilMs, isReadyOnly: true })).toEqual(
        ready.filter(({ dueMs }) => dueMs <= untilMs).slice(0, 20),
      )
      expect(select(table, { limit: 20, after: all[7] ?? null })).toEqual(
        all.length > 7 ? all.slice(8, 28) : all,
      )
    }
    for (const id of ids) table.delete(id)
    expect(table.sizeBytes).toBeLessThan(500)
  })

  it.each([1, 2, 3])(
    'seed %i: it changes during a search by key -> each lasting match is found once',
    (seed) => {
      const random = seededRandom(seed)
      const table = new TimerTable('jobs')
      // Hashes that differ only in their high bits pass the search's first test.
      const hashes = [7, -7, 7 + 2 ** 16, 99]
      const add = (middle: number) => {
        const timer = { high: random.u32() | 0, middle, low: 0, keyHash: hashes[random.below(4)]! }
        table.set(timer, middle, NOW_MS, 0)
        return timer
      }
      const lasting = Array.from({ length: 3_000 }, (_, i) => add(i))
      let passing = Array.from({ length: 5_000 }, () => add(1e6))
      const search = new KeySearch([7, -7])
      const found: number[] = []
      while (table.search(search, 600, ({ middle }) => found.push(middle))) {
        for (const timer of passing) table.delete(timer)
        passing = Array.from({ length: random.below(5_000) }, () => add(1e6))
      }
      expect(found.filter((middle) => middle < 1e6).sort((a, b) => a - b)).toEqual(
        lasting.filter(({ keyHash }) => Math.abs(keyHash) === 7).map(({ middle }) => middle),
      )
    },
  )

  it('Q-27: 300,000 timers are due at once -> under 28 bytes each, and a round takes the first ones of the log', () => {
    const random = seededRandom(1)
    const table = new TimerTable('jobs')
    for (let offset = 0; offset < 300_000; offset++)
      table.set({ high: random.u32() | 0, middle: offset, low: 0 }, offset, NOW_MS, 0)
    expect(table.sizeBytes / table.size).toBeLessThan(28)
    const round = select(table, { limit: 100, untilMs: NOW_MS, isReadyOnly: true })
    expect(round.map(({ offset }) => offset)).toEqual([...Array(100).keys()])
  })
})
