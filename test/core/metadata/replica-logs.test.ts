import { describe, expect, it } from 'vitest'
import type { AcceptedLoss } from '../../../src/core/metadata/cluster-image.ts'
import { lostAtStart, mostRecentLog, type ReportedLog } from '../../../src/core/metadata/replica-logs.ts'
import type { LogReport } from '../../../src/model/unclean-election.ts'
import { clusterOf, partition, withTopic } from './cluster-fixture.ts'
import { logOf } from './survey-fixture.ts'

const from = (logStartOffset: number, ends = '0:30', damagedRecords = 0) =>
  logOf(ends, { logStartOffset, damagedRecords })
const lossIn = (leaderEpoch: number, ...rejoined: number[]): AcceptedLoss => ({ leaderEpoch, rejoined })

describe('mostRecentLog: the start of a log', () => {
  it.each<[string, readonly LogReport[], AcceptedLoss | undefined, number]>([
    ['REP-44: no history was given up -> the deletion stands', [from(0), from(10)], undefined, 2],
    [
      'the later start is from a history that was given up -> the earlier one wins',
      [from(10), from(0)],
      lossIn(2, 2),
      2,
    ],
    [
      'REP-44: the earlier start is from a history that was given up -> the deletion stands',
      [from(0), from(10)],
      lossIn(2, 2),
      2,
    ],
    [
      'REP-44: both have rejoined since the loss -> the deletion stands',
      [from(0), from(10)],
      lossIn(2, 1, 2),
      2,
    ],
    [
      'REP-44: neither has rejoined, so both are of one history -> the deletion stands',
      [from(0), from(10)],
      lossIn(2),
      2,
    ],
    [
      'REP-44: the later start has records of the new history -> the deletion stands',
      [from(0, '2:30'), from(10, '2:30')],
      lossIn(2, 1),
      2,
    ],
    ['three starts -> the latest of the present history', [from(20), from(0), from(10)], lossIn(2, 2, 3), 3],
    [
      'the log with the right start is damaged -> it still wins, and is repaired',
      [from(10), from(0, '0:30', 5)],
      lossIn(2, 2),
      2,
    ],
    ['equal starts -> the least damaged', [from(10, '0:30', 5), from(0), from(10)], undefined, 3],
    ['different ends -> the end decides', [from(0), from(10, '0:31')], lossIn(2, 1), 2],
  ])('%s', (_, logs, acceptedLoss, winner) => {
    const image = { ...partition(withTopic(clusterOf([1, 2, 3]), [{ replicas: [1, 2, 3] }])), acceptedLoss }
    const replicas = logs.map(
      (log, i): ReportedLog => ({ brokerId: i + 1, state: 'reported', isObserver: false, log }),
    )
    expect(mostRecentLog(replicas, image)?.brokerId).toBe(winner)
    expect(mostRecentLog(replicas.toReversed(), image)?.brokerId).toBe(winner)
  })
})

describe('lostAtStart', () => {
  it.each([
    [
      'the leader starts later -> the records before its start',
      from(3),
      from(10),
      { startOffset: 3, endOffset: 10 },
    ],
    [
      'the leader starts after the whole log -> all of it',
      from(0, '0:5'),
      from(10),
      { startOffset: 0, endOffset: 5 },
    ],
    ['the leader starts earlier -> none', from(10), from(3), undefined],
    ['equal starts -> none', from(3), from(3), undefined],
  ])('%s', (_, replica, leader, lost) => {
    expect(lostAtStart(replica, leader, {})).toEqual(lost)
  })
})
