import { describe, expect, it } from 'vitest'
import { type Random, seededRandom } from '../../../src/base/random.ts'
import { compareByKey } from '../../../src/cli/migrate/compare-by-key.ts'
import { compareInOrder, type OrderedComparison } from '../../../src/cli/migrate/compare-in-order.ts'
import type { RecordDigest } from '../../../src/cli/migrate/comparison.ts'
import { digestBatch } from '../../../src/cli/migrate/record-digests.ts'
import type { RecordView } from '../../../src/formats/record/batch-reader.ts'
import {
  below,
  compacted,
  isSubsequence,
  logOf,
  mirrored,
  pairOf,
  parseLog,
  randomRecords,
  record,
  renumbered,
} from './logs.ts'

async function forSeeds(check: (random: Random, seed: string) => Promise<void>): Promise<void> {
  for (let seed = 1; seed <= 150; seed++) await check(seededRandom(seed), `seed ${seed}`)
}

const from = (records: readonly RecordDigest[], start: number): RecordDigest[] =>
  records.filter(({ offset }) => offset >= start)
const EXPIRED_BEFORE_5 = { retention: { expiredBeforeMs: 5, bytes: Infinity } }

describe('compareInOrder', () => {
  it.each([
    ['', '', {}, { status: 'equal' }],
    ['7: a - b -', 'a b', {}, { status: 'equal', matched: 2 }],
    ['a b c', 'a b', {}, { status: 'behind', sourceRecords: 3, targetRecords: 2 }],
    ['a a a', 'a a', {}, { status: 'behind' }],
    ['a b c', 'a c', {}, { status: 'different', sourceRecords: 3, targetRecords: 2 }],
    ['a b', 'b a', {}, { status: 'different' }],
    ['a b', 'a b x', {}, { status: 'different' }],
    ['a b', 'x a b', {}, { status: 'different' }],
    ['', 'x', {}, { status: 'different' }],
    ['a@1', 'a@2', {}, { status: 'different' }],
    ['a b c', 'a b a b c', {}, { status: 'equal', duplicates: 2 }],
    ['a b c', 'a b c a', {}, { status: 'behind' }],
    ['2: c@3 d@4', 'a@1 b@2 c@3 d@4', {}, { status: 'equal', trimmed: 2 }],
    ['2: a c', 'a b a c', {}, { status: 'equal' }],
    ['2: c@3 d@4', 'a@1', {}, { status: 'behind' }],
    ['2: c@3 d@4', 'a@1 d@4', {}, { status: 'different' }],
    ['2: c@3 d@4', 'c@3 x@9 d@4', {}, { status: 'different' }],
    ['a@1 b@2 c@9', '2: c@9', EXPIRED_BEFORE_5, { status: 'equal', trimmed: 2 }],
    ['a@4 b@2 c@1', '2: c@1', EXPIRED_BEFORE_5, { status: 'equal', trimmed: 2 }],
    ['a@1 b@2', '2:', EXPIRED_BEFORE_5, { status: 'equal', trimmed: 2 }],
    ['a@1 b@6', '2:', EXPIRED_BEFORE_5, { status: 'behind' }],
    ['a@1 b@6 c@9', '2: c@9', EXPIRED_BEFORE_5, { status: 'different' }],
    ['a@1 b@2 c@9', 'c@9', EXPIRED_BEFORE_5, { status: 'different' }],
    ['a@1 b@2', '2: x@9', EXPIRED_BEFORE_5, { status: 'different' }],
    ['a@1 b@2 c@3', '1: b@2 c@3', { retention: { expiredBeforeMs: 0, bytes: 20 } }, { status: 'equal' }],
    ['a@1 b@2 c@3', '1: b@2 c@3', { retention: { expiredBeforeMs: 0, bytes: 21 } }, { status: 'different' }],
  ])('source %j, target %j, %j -> %j', async (source, target, more, expected) => {
    expect(await compareInOrder(pairOf(parseLog(source), parseLog(target), more))).toMatchObject(expected)
  })

  it.each([
    ['2: c@6 d@7', 'a@5 b@6 c@6 d@7', 'equal', 2, /^$/],
    ['2: c@6 d@7', 'a@5 b@5 a@5 b@5 c@6 d@7', 'equal', 4, /^$/],
    ['2: c@3 d@7', 'b@4 c@3 d@7', 'equal', 1, /^$/],
    ['2:', 'a@1 b@2', 'equal', 2, /^$/],
    ['2: c@6 d@7', 'x@9 c@6 d@7', 'equal', 1, /offset 0 .* newer than the first/],
    ['2: c@6 d@9', 'x@7 b@5 c@6 d@9', 'equal', 2, /offset 0 .* newer than the first/],
    ['2: c@6 d@7', 'x@9', 'behind', 1, /newer than the first/],
    ['2:', 'a@1 x@9', 'equal', 2, /offset 1 .* the source is empty/],
    ['1: c@6', 'x@1 b@2 c@6', 'equal', 2, /more such records than the 1/],
    ['2: c@6 d@6', 'c@6 x@6 d@6', 'different', 1, /^$/],
    ['2: c@6 d@7', 'c@6 d@7 x@1', 'different', 0, /^$/],
  ])(
    'source %j, target %j -> %s with %i unverified records and the doubt %s',
    async (source, target, status, unverified, doubt) => {
      expect(
        await compareInOrder(pairOf(parseLog(source), parseLog(target), EXPIRED_BEFORE_5)),
      ).toMatchObject({
        status,
        unverified,
        doubt: expect.stringMatching(doubt),
      })
    },
  )

  it('a foreign record anywhere in the copy of a trimmed source -> never equal without saying so', () =>
    forSeeds(async (random, seed) => {
      const all = randomRecords(random, 1_000)
      const source = logOf(all, all[below(random, all.length)]!.offset)
      const kept = source.records
      const foreign = record(`foreign@${below(random, 2) === 0 ? kept[0]!.timestampMs : below(random, 50)}`)
      const at = below(random, kept.length + 1)
      const result = await compareInOrder(pairOf(source, logOf(renumbered(kept.toSpliced(at, 0, foreign)))))
      if (result.status !== 'equal') return
      expect([at, result.unverified], seed).toEqual([0, 1])
      expect(result.doubt !== '', seed).toBe(foreign.timestampMs > kept[0]!.timestampMs)
    }))

  it('a group has not read an expired record that the target lacks -> it has no translation', async () => {
    const pair = pairOf(parseLog('a@1 b@2 c@9'), parseLog('5: c@9'), {
      ...EXPIRED_BEFORE_5,
      committedOffsets: [1, 2, 3],
    })
    expect(Object.fromEntries((await compareInOrder(pair)).translations)).toEqual({ 1: null, 2: 5, 3: 6 })
  })

  it('a duplicate from beyond the window -> not equal', async () => {
    const pair = pairOf(parseLog('a b c d'), parseLog('a b c a b c d'))
    expect((await compareInOrder(pair, { windowRecords: 3 })).status).toBe('equal')
    expect((await compareInOrder(pair, { windowRecords: 2 })).status).toBe('different')
  })

  it('the way back: duplicates on the source -> allowed only before the switch', async () => {
    const pair = pairOf(parseLog('a b a b c n n'), parseLog('a b c n'))
    expect((await compareInOrder(pair, { sourceDuplicatesBefore: 5 })).status).toBe('behind')
    const complete = { ...pair, target: parseLog('a b c n n'), committedOffsets: [3, 6] }
    const result = await compareInOrder(complete, { sourceDuplicatesBefore: 5 })
    expect([result.status, Object.fromEntries(result.translations)]).toEqual(['equal', { 3: 2, 6: 4 }])
    expect((await compareInOrder(complete)).status).toBe('different')
  })

  it('any restarts, and a source trimmed anywhere -> equal, with the greatest offsets that skip nothing', () =>
    forSeeds(async (random, seed) => {
      const all = randomRecords(random, 1_000)
      const [source, target] = [
        logOf(all, below(random, 2) * all[below(random, all.length)]!.offset),
        logOf(mirrored(random, all)),
      ]
      const committedOffsets = [0, below(random, source.endOffset), source.endOffset]
      const result = await compareInOrder(pairOf(source, target, { committedOffsets }))
      expect(result, seed).toMatchObject({
        status: 'equal',
        matched: source.records.length,
        targetHash: result.sourceHash,
      })
      expect(result.targetRecords, seed).toBe(result.matched + result.duplicates + result.trimmed)
      for (const committed of committedOffsets) {
        const [unread, exact] = [from(source.records, committed), result.translations.get(committed)!]
        expect(isSubsequence(unread, from(target.records, exact)), seed).toBe(true)
        expect(target.records[exact]?.digest, seed).toBe(unread[0]?.digest)
      }
    }))

  it('any two logs of few distinct records -> equal only if the target has all records in order', () =>
    forSeeds(async (random, seed) => {
      const draw = (length: number): string =>
        `${below(random, 2)}: ${Array.from({ length }, () => `${'ab'[below(random, 2)]}@${below(random, 2)}`).join(' ')}`
      for (let i = 0; i < 10; i++) {
        const [source, target] = [parseLog(draw(below(random, 4))), parseLog(draw(below(random, 7)))]
        const { status } = await compareInOrder(pairOf(source, target))
        expect(status !== 'equal' || isSubsequence(source.records, target.records), seed).toBe(true)
      }
    }))

  it('one record lost, altered, added or moved -> never equal', () =>
    forSeeds(async (random, seed) => {
      const source = randomRecords(random, 1_000)
      const at = below(random, source.length - 1)
      const damaged = [
        source.toSpliced(at, 1),
        source.with(at, record('altered')),
        source.toSpliced(at + 1, 0, record('added')),
        source.toSpliced(at, 2, source[at + 1]!, source[at]!),
      ]
      for (const copy of damaged)
        expect((await compareInOrder(pairOf(logOf(source), logOf(renumbered(copy))))).status, seed).toBe(
          'different',
        )
    }))

  it('growing logs and moving groups, resumed each time -> the same result as from the start', () =>
    forSeeds(async (random, seed) => {
      const source = randomRecords(random, 1_000)
      const target = mirrored(random, source)
      let previous: OrderedComparison | undefined
      for (let end = 0; end < target.length + 6; end += 1 + below(random, 6)) {
        const committedOffsets = [3, below(random, source.at(-1)!.offset + 2)]
        const pair = pairOf(logOf(source), logOf(target.slice(0, end)), { committedOffsets })
        previous = await compareInOrder(pair, { previous })
        const { checkpoints: _, ...fresh } = await compareInOrder(pair)
        expect(previous, seed).toMatchObject(fresh)
      }
    }))

  it('resumed with a stale group and a current one -> reads only the new records', async () => {
    const previous = await compareInOrder(
      pairOf(parseLog('a b c d'), parseLog('a b c d'), { committedOffsets: [0, 3] }),
    )
    const [source, target] = [parseLog('a b c d e'), parseLog('a b c d e')]
    const result = await compareInOrder(pairOf(source, target, { committedOffsets: [0, 5] }), { previous })
    expect([result.status, result.matched, source.readCount, target.readCount]).toEqual(['equal', 5, 1, 1])
  })
})

describe('compareByKey', () => {
  const COMPACT_ONLY = { retention: null }

  it.each([
    ['a=1 b=1 a=2', '- b=1 a=2', COMPACT_ONLY, 'equal'],
    ['a=1 a', '', COMPACT_ONLY, 'equal'],
    ['- - b=1', 'a=1 a b=1', COMPACT_ONLY, 'equal'],
    ['a=1 a', 'a=1', COMPACT_ONLY, 'behind'],
    ['a=1 a=', 'a=1 a', COMPACT_ONLY, 'behind'],
    ['a=1 a=2 b=1', 'a=1 b=1', COMPACT_ONLY, 'different'],
    ['2: b=1', 'a=1 b=1', COMPACT_ONLY, 'different'],
    ['a=1 b=1', '1: b=1', COMPACT_ONLY, 'different'],
    ['2: b=1', 'a=1 b=1', EXPIRED_BEFORE_5, 'equal'],
    ['2: b=1', 'b=1 a=1', EXPIRED_BEFORE_5, 'different'],
    ['a=1@4 b=1@9', '1: b=1@9', EXPIRED_BEFORE_5, 'equal'],
    ['a=1@6 b=1@9', '1: b=1@9', EXPIRED_BEFORE_5, 'different'],
  ])('source %j, target %j, %j -> %s', async (source, target, more, status) => {
    expect((await compareByKey(pairOf(parseLog(source), parseLog(target), more))).status).toBe(status)
  })

  it.each([
    ['a=1@1 a=2@2', 'a=1@1 a=1@1 a=2@2', COMPACT_ONLY, 0, /^$/],
    ['- a=2@2', 'a=1@1 a=2@2', COMPACT_ONLY, 1, /^$/],
    ['- a=2@2', 'a=x@9 a=2@2', COMPACT_ONLY, 1, /offset 0 .* newer than all/],
    ['a=2@2', 'a=x@1 a=2@2', COMPACT_ONLY, 1, /more such records than the 0/],
    ['a=2@2', 'a=2@2 x@1', COMPACT_ONLY, 1, /more such records than the 0/],
    ['2: b=1@6 c=1@9', 'a=1@6 b=1@6 c=1@9', EXPIRED_BEFORE_5, 1, /^$/],
    ['2: b=1@6 c=1@9', 'x=1@7 b=1@6 c=1@9', EXPIRED_BEFORE_5, 1, /offset 0 .* newer than the first/],
    ['2:', 'a=1@1', EXPIRED_BEFORE_5, 1, /^$/],
    ['2:', 'x=1@9', EXPIRED_BEFORE_5, 1, /newer than all/],
  ])(
    'source %j, target %j, %j -> %i unverified records and the doubt %s',
    async (source, target, more, unverified, doubt) => {
      expect(await compareByKey(pairOf(parseLog(source), parseLog(target), more))).toMatchObject({
        status: 'equal',
        unverified,
        doubt: expect.stringMatching(doubt),
      })
    },
  )

  it('a group -> resumes at its first unread record, and has no translation if it would miss a deletion', async () => {
    const pair = pairOf(parseLog('x a=1 a=2 a=3'), parseLog('4: a=1 a=2 a=3'), {
      committedOffsets: [0, 2, 4],
    })
    expect(Object.fromEntries((await compareByKey(pair)).translations)).toEqual({ 0: null, 2: 5, 4: 7 })
  })

  it('any restarts and compactions -> equal in any number of passes, and not without the latest record of one key', () =>
    forSeeds(async (random, seed) => {
      const all = randomRecords(random, 9)
      const copy = mirrored(random, all)
      const [source, target] = [
        logOf(compacted(all, below(random, 50))),
        logOf(compacted(copy, below(random, 50))),
      ]
      const committed = below(random, source.endOffset)
      const pair = pairOf(source, target, { ...COMPACT_ONLY, committedOffsets: [committed] })
      const result = await compareByKey(pair)
      expect(result, seed).toMatchObject({
        status: 'equal',
        targetHash: result.sourceHash,
        targetRecords: result.sourceRecords,
        doubt: '',
      })
      expect(await compareByKey(pair, 2), seed).toEqual(result)
      const latest = compacted(all, Infinity)
      expect(
        isSubsequence(from(latest, committed), from(target.records, result.translations.get(committed)!)),
        seed,
      ).toBe(true)

      for (const lost of latest.filter(({ isTombstone }) => !isTombstone).slice(0, 2)) {
        const damaged = logOf(target.records.filter(({ digest }) => digest !== lost.digest))
        expect((await compareByKey({ ...pair, target: damaged }, 3)).status, seed).not.toBe('equal')
      }
    }))
})

it('digestBatch: records that differ in any way -> different digests', () => {
  const bytes = (text: string): Buffer => Buffer.from(text)
  const base: RecordView = { offset: 0, timestampMs: 1, key: bytes('a'), value: bytes('b'), headers: [] }
  const header = (key: string, value: string | null) => ({ key, value: value === null ? null : bytes(value) })
  const variants: Partial<RecordView>[] = [
    {},
    { timestampMs: 2 },
    { key: bytes('ab'), value: bytes('') },
    { key: bytes('ab'), value: null },
    { key: null, value: bytes('ab') },
    { key: bytes(''), value: bytes('ab') },
    { headers: [header('', null)] },
    { headers: [header('', '')] },
    { headers: [header('x', '1'), header('y', '2')] },
    { headers: [header('y', '2'), header('x', '1')] },
    { headers: [header('x', '2'), header('y', '1')] },
  ]
  const records = variants.map((variant) => ({ ...base, ...variant }))
  const digests = digestBatch(
    { records, nextOffset: 1, sizeBytes: 1 },
    { isCompacted: false, includesTimestamp: true },
  )
  expect(new Set(digests.map(({ digest }) => digest)).size).toBe(variants.length)
})
