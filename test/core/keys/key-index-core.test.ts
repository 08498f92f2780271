import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { compareEntries, ENTRY_WORDS, readEntry, writeEntry } from '../../../src/core/keys/key-entry.ts'
import { KeyTail } from '../../../src/core/keys/key-tail.ts'
import { entryCountOf, planMerge, planReindex, selectRuns } from '../../../src/core/keys/runs.ts'
import { InlineReads } from '../../../src/io/storage/files/inline-reads.ts'

const run = (startOffset: number, endOffset: number, fields = {}) => ({
  header: {
    startOffset,
    endOffset,
    count: endOffset - startOffset,
    leaderEpoch: 0,
    cleanedBelow: 0,
    seed: [1],
    ...fields,
  },
})
const rangesOf = (runs: readonly ReturnType<typeof run>[]) =>
  runs.map(({ header }) => `${header.startOffset}-${header.endOffset}`).join(' ')

describe('entries', () => {
  it.each([0, 2 ** 28, 2 ** 29 - 1, 2 ** 31 - 1, 2 ** 32 + 5, Number.MAX_SAFE_INTEGER - 1])(
    'offset %i -> kept, and sorted before the next',
    (offset) => {
      const words = new Int32Array(2 * ENTRY_WORDS)
      const hash = { high: -1, low: 7, extra: 255 }
      const entry = { offset, flags: 3, extent: -5, checksum: 9 }
      writeEntry(words, 0, hash, entry)
      writeEntry(words, ENTRY_WORDS, hash, { ...entry, offset: offset + 1, flags: 0 })
      expect(readEntry(words, 0)).toEqual(entry)
      expect(compareEntries(words, 0, words, ENTRY_WORDS)).toBeLessThan(0)
    },
  )

  it('a tail whose hashes agree in part -> sorted by the whole hash, then by offset', () => {
    const random = seededRandom(1)
    const tail = new KeyTail(0)
    for (let offset = 0; offset < 500; offset++)
      tail.add(
        { high: random.below(4) << 30, low: random.below(4) << 30, extra: random.below(2) * 200 },
        { offset, flags: 0, extent: 0, checksum: 0 },
      )
    const sorted = tail.sortedBelow(400)
    expect(sorted).toHaveLength(400 * ENTRY_WORDS)
    for (let at = ENTRY_WORDS; at < sorted.length; at += ENTRY_WORDS)
      expect(compareEntries(sorted, at - ENTRY_WORDS, sorted, at)).toBeLessThan(0)
  })
})

describe('the runs that count after a restart', () => {
  const log = { logStartOffset: 5, logEndOffset: 30, epochs: { epochAt: () => 0 } }
  it.each([
    ['a merged run beside its inputs', [run(0, 10), run(10, 20), run(0, 20), run(20, 30)], '0-20 20-30'],
    ['a gap', [run(0, 10), run(20, 30)], '0-10'],
    ['the first is missing', [run(10, 20)], ''],
    ['deleted records', [run(0, 5), run(5, 9)], '5-9'],
    ['beyond the log', [run(0, 10), run(10, 31)], '0-10'],
    ['another leader epoch', [run(0, 10), run(10, 20, { leaderEpoch: 1 })], '0-10'],
    ['another seed', [run(0, 10), run(10, 20, { seed: [2] })], '0-10'],
  ])('KEY-07: %s', (_, found, expected) => {
    expect(rangesOf(selectRuns(found, log))).toBe(expected)
  })
})

describe('rewrites', () => {
  it.each([1, 50])(
    'KEY-11: 2,000 runs, merged after every %i -> their number and the work stay logarithmic',
    (every) => {
      const random = seededRandom(every)
      const runs: ReturnType<typeof run>[] = []
      let rewritten = 0
      for (let i = 1; i <= 2_000; i++) {
        const end = runs.at(-1)?.header.endOffset ?? 0
        runs.push(run(end, end + 90 + random.below(20)))
        if (i % every !== 0) continue
        for (let inputs = planMerge(runs, 1e9); inputs.length > 0; inputs = planMerge(runs, 1e9)) {
          rewritten += entryCountOf(inputs)
          runs.splice(
            runs.indexOf(inputs[0]!),
            inputs.length,
            run(inputs[0]!.header.startOffset, inputs.at(-1)!.header.endOffset),
          )
        }
        expect(runs.length).toBeLessThanOrEqual(12)
      }
      expect(rewritten / entryCountOf(runs)).toBeLessThan(8)
    },
  )

  it.each([
    [0, 0, ''],
    [0, 20, ''],
    [0, 30, '0-100'],
    [0, 110, '0-100 100-120'],
    [100, 110, ''],
  ])('indexed when compacted up to %i, and now up to %i -> builds "%s" again', (before, now, expected) => {
    expect(
      rangesOf(planReindex([run(0, 100, { cleanedBelow: before }), run(100, 120), run(120, 125)], now)),
    ).toBe(expected)
  })
})

describe('inline reads', () => {
  it.each([
    ['the page cache', () => 0.003, 1, 1],
    ['the page cache, and a busy CPU', (i: number) => (i % 1_000 === 0 ? 5 : 0.003), 1, 1],
    ['an SSD', () => 0.2, 0, 0.05],
    ['a slow disk', () => 50, 0, 0.05],
  ])('%s', (_, durationOf, shareMin, shareMax) => {
    const reads = new InlineReads()
    let inlineCount = 0
    for (let i = 0, nowMs = 0; i < 100_000; nowMs += durationOf(i++)) {
      if (!reads.isAllowed(nowMs)) continue
      reads.onRead(nowMs, nowMs + durationOf(i))
      inlineCount++
    }
    expect(inlineCount / 100_000).toBeGreaterThanOrEqual(shareMin)
    expect(inlineCount / 100_000).toBeLessThanOrEqual(shareMax)
  })
})
