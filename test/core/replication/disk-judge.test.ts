import { describe, expect, it } from 'vitest'
import { DiskJudge, type DiskReading, LoopDelays } from '../../../src/core/replication/disk-judge.ts'
import type { DiskTimes } from '../../../src/model/vitals.ts'

const QUICK: DiskTimes = { usualMs: 2, longestMs: 20, bytesPerSecond: 0, standing: 'good' }
const SLOW: DiskTimes = { ...QUICK, usualMs: 1_000, longestMs: 1_000 }
const WELL = { lateMs: 0, loopDelayMs: 0, waitingMs: 0, pendingBytes: 0, usualSyncMs: 2, bytesPerSecond: 0 }

type Disk = (sinceMs: number) => Partial<DiskReading>

/** The judge is node 2, so the first witness has a lower id. */
const peers = (...times: DiskTimes[]) => new Map(times.map((one, i) => [2 * i + 1, one]))
const hangs: Disk = (waitingMs) => ({ waitingMs })
const slow: Disk = () => ({ usualSyncMs: 1_000 })
const well: Disk = () => ({})

/** Returns the time after which `isDone` held, or null if it did not within `forMs`. */
function watch(judge: DiskJudge, disk: Disk, forMs: number, isDone = () => judge.sidelined !== null) {
  for (let ms = 500; ms <= forMs; ms += 500) {
    judge.onReading({ ...WELL, elapsedMs: 500, witnesses: peers(QUICK, QUICK), ...disk(ms) })
    if (isDone()) return ms
  }
  return null
}

const among =
  (disk: Disk, ...times: DiskTimes[]): Disk =>
  (ms) => ({ ...disk(ms), witnesses: peers(...times) })
const busy =
  (bytesPerSecond: number): Disk =>
  () => ({ usualSyncMs: 1_000, bytesPerSecond })

describe('the judge of a disk', () => {
  it.each<[string, Disk, number | null]>([
    ['a call hangs', hangs, 2_500],
    ['a call hangs, and the peers need a second', among(hangs, SLOW, SLOW), 5_000],
    [
      'a call hangs, and one of two peers hangs too',
      (ms) => among(hangs, QUICK, { ...QUICK, longestMs: ms })(ms),
      null,
    ],
    [
      'a call hangs, and one of three peers hangs too',
      (ms) => among(hangs, QUICK, QUICK, { ...QUICK, longestMs: ms })(ms),
      2_500,
    ],
    [
      'a call hangs, and a sidelined peer is slow',
      among(hangs, QUICK, { ...SLOW, standing: 'sidelined' }),
      2_500,
    ],
    [
      'a call hangs, and the only peer is recovering',
      among(hangs, { ...QUICK, standing: 'recovering' }),
      2_500,
    ],
    ['a call hangs, and no peer responds', among(hangs), null],
    ['an fsync of 500 MB hangs', (waitingMs) => ({ waitingMs, pendingBytes: 500_000_000 }), 12_500],
    ['a call hangs while the process stands still', (waitingMs) => ({ waitingMs, lateMs: 400 }), null],
    ['a long queue of calls moves on', () => ({ waitingMs: 100 }), null],
    ['fsyncs take a second', slow, 8_000],
    ['every fourth reading is quick', (ms) => (ms % 2_000 === 0 ? {} : slow(ms)), 15_000],
    ['fsyncs take 400 ms', () => ({ usualSyncMs: 400 }), null],
    ['the fsyncs of one of two peers are slow too', among(slow, QUICK, SLOW), null],
    [
      'fsyncs are slow because the process is starved',
      () => ({ usualSyncMs: 1_000, loopDelayMs: 200 }),
      null,
    ],
    ['fsyncs are slow under a load that the peers lack', busy(100_000_000), null],
    [
      'the peers are quick under the same load',
      among(busy(100_000_000), { ...QUICK, bytesPerSecond: 90_000_000 }),
      8_000,
    ],
    ['another node is sidelined', among(slow, QUICK, QUICK, { ...SLOW, standing: 'sidelined' }), null],
    ['another node is recovering', among(slow, QUICK, { ...SLOW, standing: 'recovering' }), 8_000],
    [
      'a node with a lower id is about to be',
      among(slow, { ...SLOW, standing: 'suspect' }, QUICK, QUICK),
      null,
    ],
    [
      'a node with a higher id is about to be',
      among(slow, QUICK, QUICK, { ...SLOW, standing: 'suspect' }),
      8_000,
    ],
  ])('%s -> sidelined after %3$s ms', (_, disk, expectedMs) => {
    expect(watch(new DiskJudge(2, 2_500), disk, 60_000)).toBe(expectedMs)
  })

  it('a disk that comes and goes -> it must stay well for twice as long each time, and after an hour is forgiven', () => {
    const judge = new DiskJudge(2, 2_500)
    const relapse = () => {
      watch(judge, hangs, 3_000)
      return watch(judge, well, 2_000_000, () => judge.sidelined === null)! / 1_000
    }
    expect(Array.from({ length: 7 }, relapse)).toEqual([30, 60, 120, 240, 480, 960, 960])
    watch(judge, well, 3_600_000)
    expect(relapse()).toBe(30)
  })

  it.each<[string, Disk, number | null]>([
    ['it still hangs, and no peer responds', among((ms) => hangs(ms + 2_500)), null],
    ['it hangs for 2 s now and then', (ms) => hangs(ms % 20_000 <= 2_000 ? ms % 20_000 : 0), null],
    ['its fsyncs take 300 ms', () => ({ usualSyncMs: 300 }), null],
    ['all disks have become slow', among(slow, SLOW, SLOW), 30_000],
  ])('sidelined, and %s -> returns after %3$s ms', (_, disk, expectedMs) => {
    const judge = new DiskJudge(2, 2_500)
    watch(judge, hangs, 3_000)
    expect(watch(judge, disk, 100_000, () => judge.sidelined === null)).toBe(expectedMs)
  })

  const hangsAfter = (usualSyncMs: number) => (ms: number) => ({ ...hangs(ms), usualSyncMs })

  it.each<[string, Disk, number, string | undefined]>([
    ['one slow fsync', slow, 1_500, undefined],
    ['slow fsyncs', among(slow), 2_000, 'slow: an fsync takes 1 s'],
    ['a stall', among(hangs), 3_000, 'stalled: a call did not return within 3 s'],
    ['a late call on a slow disk', among(hangsAfter(5_000)), 9_000, 'slow: an fsync takes 5 s'],
    [
      'a stall of a slow disk',
      among(hangsAfter(5_000)),
      10_000,
      'stalled: a call did not return within 10 s',
    ],
    [
      'a stall that has just ended',
      (ms) => hangs(ms <= 3_000 ? ms : 0),
      4_000,
      'stalled: a call did not return within 2.5 s',
    ],
    [
      'a stall that is over',
      (ms) => hangs(ms <= 3_000 ? ms : 0),
      9_000,
      'recovering: a call did not return within 2.5 s',
    ],
  ])('%s -> what health says, also without peers', (_, disk, forMs, expected) => {
    const judge = new DiskJudge(2, 2_500)
    watch(judge, disk, forMs, () => false)
    const { condition } = judge
    expect(condition ? `${condition.kind}: ${condition.evidence}` : undefined).toBe(expected)
  })
})

it.each([
  ['punctual ticks', [0, 20, 5, 40, 0, 0, 10], false, false],
  ['one pause', [0, 0, 0, 0, 0, 9_000, 0], true, false],
  ['a pause long ago', [9_000, ...Array(12).fill(0)], false, false],
  ['mostly late ticks', [200, 0, 300, 200, 0, 200, 150], true, true],
])('the delays of the event loop: %s', (_, delaysMs: number[], wasPaused, isStarved) => {
  const delays = new LoopDelays()
  let nowMs = 0
  for (const lateMs of delaysMs) {
    nowMs += 500 + lateMs
    delays.record(lateMs, nowMs)
  }
  expect([delays.wasPaused(nowMs, 0), delays.isStarved]).toEqual([wasPaused, isStarved])
  expect(delays.wasPaused(nowMs + 1_000, 500)).toBe(true)
})
