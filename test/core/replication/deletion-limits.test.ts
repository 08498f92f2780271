import { describe, expect, it } from 'vitest'
import {
  compactableBelow,
  doubtfulBelow,
  isHeldByPoint,
  localDeletableBelow,
  mustCopyAgain,
  mustEmptyOnTruncation,
  mustRefill,
  pendingLogStartOffset,
  recoveryToFollow,
  trimmableBelow,
} from '../../../src/core/replication/deletion-limits.ts'
import { leaderWith } from './leader-fixture.ts'

const NO_POINT = { startOffset: Infinity, lastStableOffset: Infinity, endOffset: 0 }
const POINT = { startOffset: 4, lastStableOffset: 6, endOffset: 8 }

describe('deletion limits', () => {
  const damage = (startOffset: number, endOffset: number) => ({
    untrustedRanges: [{ startOffset, endOffset }],
  })

  it.each([
    ['nothing in the way', {}, NO_POINT, 10],
    ['a lower high watermark', { highWatermark: 7 }, NO_POINT, 7],
    ['a point', {}, POINT, 4],
    ['a damaged object', damage(5, 8), NO_POINT, 5],
    ['a damaged object that ends at the local start', damage(0, 2), NO_POINT, 10],
    ['a log that may diverge', { mayDiverge: true }, NO_POINT, 0],
  ])('local deletion with %s', (_, change, point, expected) => {
    const log = { firstReadableOffset: 2, highWatermark: 12, objectsEndOffset: 10, untrustedRanges: [] }
    expect(localDeletableBelow({ ...log, mayDiverge: false, ...change }, point)).toBe(expected)
  })

  it.each([
    [4, 9, 4],
    [9, 4, 4],
  ])('objects from %i, committed to %i -> trimmed below %i', (start, highWatermark, expected) => {
    expect(trimmableBelow(start, highWatermark)).toBe(expected)
  })

  it.each([
    ['nothing uploaded beyond its start', {}, POINT, false],
    ['records that the leader has deleted', { hasDeletedRecords: true }, POINT, true],
    ['uploaded records', { objectsEndOffset: 5 }, POINT, true],
    ['uploaded records above the high watermark', { objectsEndOffset: 5, highWatermark: 4 }, POINT, false],
    ['uploaded records, but no point', { objectsEndOffset: 5 }, NO_POINT, false],
  ])('space held by a point, for a log with %s', (_, change, point, expected) => {
    const log = { hasDeletedRecords: false, objectsEndOffset: 4, highWatermark: 9 }
    expect(isHeldByPoint({ ...log, ...change }, point)).toBe(expected)
  })

  it.each([
    [9, NO_POINT, 9],
    [9, POINT, 6],
    [5, POINT, 5],
  ])('compaction at the high watermark %i with %j -> below %i', (highWatermark, point, expected) => {
    expect(compactableBelow(highWatermark, point)).toBe(expected)
  })

  it.each([
    ['has not been in the ISR since', 7, false, 7],
    ['has missed a later unclean election too', 9, false, 7],
    ['has been in the ISR since', -1, false, undefined],
    ['is a standby with a point', 7, true, undefined],
  ])('a recovery in epoch 7, and a follower that %s', (_, discardableBelowEpoch, hasPoint, expected) => {
    expect(recoveryToFollow(7, { discardableBelowEpoch, hasPoint })).toBe(expected)
  })

  it.each([
    [5, 5, NO_POINT, 0],
    [6, 5, NO_POINT, 6],
    [8, 5, POINT, 0],
    [9, 5, POINT, 9],
  ])(
    'a leader from %i, committed to %i, %j -> doubtful below %i',
    (start, highWatermark, point, expected) => {
      expect(doubtfulBelow({ leaderLogStartOffset: start, highWatermark }, point)).toBe(expected)
    },
  )

  it.each([
    ['the same start', 2, 0, NO_POINT, null],
    ['a later start', 7, 0, NO_POINT, 7],
    ['a later start, and a point', 7, 0, POINT, 4],
    ['a later start, and a point at the own start', 7, 0, { ...POINT, startOffset: 2 }, null],
    ['doubtful records in the point', 9, 9, POINT, 9],
  ])('a follower from 2, and a leader with %s', (_, leaderLogStartOffset, doubtful, point, expected) => {
    const log = { localLogStartOffset: 2, leaderLogStartOffset, doubtfulBelow: doubtful }
    expect(pendingLogStartOffset(log, point)).toBe(expected)
  })

  it.each([
    ['the same start', { logStartOffset: 3 }, {}, false],
    ['an earlier start', { logStartOffset: 1 }, {}, false],
    ['a later start', {}, {}, true],
    ['a later start, in the ISR', { isInMaximalIsr: true }, {}, false],
    ['a later start, and an ELR that is void', { mayBeInElr: true }, {}, true],
    ['a later start, in the ELR', { mayBeInElr: true }, { isBelowMinIsr: true }, false],
    ['a later start, while the ISR needs it', {}, { isBelowMinIsr: true }, true],
    ['a later start, and objects', {}, { objectsEndOffset: 9 }, false],
  ])('a new copy for a follower with %s', (_, follower, leader, expected) => {
    expect(
      mustCopyAgain(
        { logStartOffset: 4, isInMaximalIsr: false, mayBeInElr: false, ...follower },
        { logStartOffset: 3, objectsEndOffset: null, isBelowMinIsr: false, ...leader },
      ),
    ).toBe(expected)
  })

  it.each([
    ['a gap', {}, {}, true],
    ['no gap', { logStartOffset: 5 }, {}, false],
    ['no objects', {}, { objectsEndOffset: null }, false],
    ['a gap on the leader too', {}, { hasGap: true }, false],
    ['a place in the ISR', { isInMaximalIsr: true }, {}, false],
    ['too small an ISR', {}, { isBelowMinIsr: true }, false],
  ])('a refill for a follower with %s', (_, follower, leader, expected) => {
    expect(
      mustRefill(
        { logStartOffset: 6, isInMaximalIsr: false, ...follower },
        { objectsEndOffset: 5, hasGap: false, isBelowMinIsr: false, ...leader },
      ),
    ).toBe(expected)
  })
})

describe('the truncation of a compacted log', () => {
  const log = { compactedBelow: 20, hasTransactions: true, mayLoseCommitted: true }
  it.each([
    ['within the compacted part', 19, { hasTransactions: false, mayLoseCommitted: false }, true],
    ['of a marker whose outcome compaction may have applied', 25, {}, true],
    ['of records that were never committed', 20, { mayLoseCommitted: false }, false],
    ['without transactions', 20, { hasTransactions: false }, false],
    ['before its first compaction', 5, { compactedBelow: 0 }, false],
  ])('%s, at %i with %j -> emptied: %s', (_, offset, changes, isEmptied) => {
    expect(mustEmptyOnTruncation(offset, { ...log, ...changes })).toBe(isEmptied)
  })
})

describe('a follower whose log starts later than that of its leader', () => {
  const REFUSED = { kind: 'error', code: 'REPLICA_INCOMPLETE' }
  const JOINS = { kind: 'accepted', isrProposal: { change: 'expand' } }

  function start(options: Parameters<typeof leaderWith>[0] = {}) {
    const leader = leaderWith({ isr: [1], ...options })
    leader.onLogAppended(8, 0)
    leader.flushed(8)
    const fetch = (logStartOffset: number, fetchOffset: number) =>
      leader.followerFetched({
        ...{ replicaId: 2, brokerEpoch: 12, currentLeaderEpoch: 4, nowMs: 0, logStartOffset, fetchOffset },
        flushedOffset: fetchOffset,
        lastFetchedEpoch: fetchOffset > logStartOffset ? 4 : -1,
      })
    return { leader, fetch }
  }

  it('it has every later record -> it joins the ISR only with a new copy', () => {
    const { fetch } = start()
    expect(fetch(3, 8)).toEqual(REFUSED)
    expect(fetch(0, 0)).toMatchObject({ kind: 'accepted', isrProposal: null })
    expect(fetch(0, 8)).toMatchObject(JOINS)
  })

  it("the leader's start catches up -> the refusal holds, because the follower may be emptying its log", () => {
    const { leader, fetch } = start()
    fetch(3, 8)
    leader.logStartMoved(3)
    expect(fetch(3, 8)).toEqual(REFUSED)
    expect(fetch(3, 3)).toMatchObject({ kind: 'accepted' })
  })

  it.each([
    [[2], JOINS],
    [[3], REFUSED],
  ])('the ISR is too small, and the ELR is %j', (elr, expected) => {
    expect(start({ minInsyncReplicas: 2, elr }).fetch(3, 8)).toMatchObject(expected)
  })
})
