import { describe, expect, it } from 'vitest'
import { EpochHistory } from '../../../src/core/log/epoch-history.ts'
import { type BackupLogView, planBackupStep } from '../../../src/core/object-storage/backup-plan.ts'
import { expiredBackups, msUntilScheduledBackup } from '../../../src/core/object-storage/schedules.ts'
import type { PartitionCut, StablePrefix } from '../../../src/model/object-storage/backup-partition.ts'
import { ALL_OFFSETS, type BackupState } from '../../../src/model/object-storage/backup-state.ts'
import { emptyRange } from '../../../src/model/object-storage/remote-log.ts'

const range = (startOffset: number, endOffset: number) => ({
  ...emptyRange(startOffset),
  manifest: 'm',
  endOffset,
})
const epochs = (...starts: number[]) =>
  new EpochHistory(starts.map((startOffset, epoch) => ({ epoch, startOffset })))

const CUT: PartitionCut = {
  logStartOffset: 0,
  lastStableOffset: 90,
  highWatermark: 100,
  lastEpoch: 1,
  compactedBelow: 0,
  tiered: null,
}
const PREFIX: StablePrefix = {
  range: range(0, 40),
  highWatermark: 50,
  lastEpoch: 0,
  tieredBelow: 0,
  compactedBelow: 0,
  removedBelow: 0,
}
const LOG: BackupLogView = {
  logStartOffset: 0,
  highWatermark: 200,
  epochs: epochs(0, 60),
  compactedBelow: 0,
  removedBelow: 0,
}
const OF_THIS_CUT = { highWatermark: 100, lastEpoch: 1 }

interface Change {
  readonly cut?: Partial<PartitionCut>
  readonly prefix?: Partial<StablePrefix>
  readonly log?: Partial<BackupLogView>
}

describe('planBackupStep', () => {
  it.each<[string, string, Change]>([
    ['the log continues the last backup', 'extend 0-40', {}],
    [
      'an election replaced only the markers after the prefix',
      'extend 0-0',
      { log: { epochs: epochs(0, 45) } },
    ],
    ['the last backup ends beyond the cut', 'extend 0-0', { prefix: { highWatermark: 150, lastEpoch: 1 } }],
    ['the log was compacted since', 'extend 0-0', { log: { compactedBelow: 30 } }],
    [
      'another replica lacks tombstones after the prefix',
      'extend 0-0',
      { prefix: { compactedBelow: 80 }, log: { compactedBelow: 80, removedBelow: 70 } },
    ],
    ['tiering has moved on', 'extend 0-30', { cut: { tiered: range(0, 30) } }],
    [
      'tiering has not',
      'extend 0-40',
      { cut: { tiered: range(0, 30) }, prefix: { tieredBelow: 30, tieredManifest: 'm' } },
    ],
    [
      'release 0.3.0 has left the backup half done',
      'extend 0-40',
      { cut: { tiered: range(0, 30) }, prefix: { ...OF_THIS_CUT, tieredBelow: 30 } },
    ],
    [
      'a repair has replaced tiered objects',
      'extend 0-30',
      { cut: { tiered: range(0, 30) }, prefix: { tieredBelow: 30, tieredManifest: 'old' } },
    ],
    [
      'the cut leaves out the tiered objects',
      'extend 0-0',
      { prefix: { tieredBelow: 30, tieredManifest: 'm' } },
    ],
    ['retention took only uploaded records', 'extend 0-40', { log: { logStartOffset: 40 } }],
    ['retention took one more', 'extend 41-41', { log: { logStartOffset: 41 } }],
    [
      'the upload after that gap has ended',
      'cut-again 41-90',
      { prefix: { ...OF_THIS_CUT, range: range(41, 90) } },
    ],
    ['retention took all', 'cut-again 100-100', { log: { logStartOffset: 150 } }],
    [
      'retention took all after the upload',
      'finish 0-100',
      { prefix: { ...OF_THIS_CUT, range: range(0, 100) }, log: { logStartOffset: 150 } },
    ],
    ['the stable part is uploaded', 'finish 0-90', { prefix: { ...OF_THIS_CUT, range: range(0, 90) } }],
    ['compaction passed the last stable offset', 'cut-again 0-40', { log: { compactedBelow: 91 } }],
    ['the new leader ends below the cut', 'cut-again 0-40', { log: { highWatermark: 99 } }],
    ['the new leader has other records there', 'cut-again 0-40', { log: { epochs: epochs(0, 60, 99) } }],
  ])('OBJ-12: %s -> %s', (_, expected, { cut, prefix, log }) => {
    const plan = planBackupStep({ ...CUT, ...cut }, { ...PREFIX, ...prefix }, { ...LOG, ...log })
    expect(`${plan.action} ${plan.prefix?.range.startOffset}-${plan.prefix?.range.endOffset}`).toBe(expected)
  })
})

describe('the schedule of backups', () => {
  const HOUR_MS = 3_600_000
  const schedule = { intervalMs: HOUR_MS, retentionCount: 1 }
  const backup = (status: BackupState['status'], isScheduled = true) =>
    ({ status, isScheduled, startedAtMs: 10 * HOUR_MS }) as BackupState

  it.each([
    ['a recent one', backup('complete'), 10.25, 0.75 * HOUR_MS],
    ['a recent manual one', backup('complete', false), 10.25, 0],
    ['a recent failure', backup('failed'), 10, 300_000],
    ['a running one', backup('running', false), 20, Number.POSITIVE_INFINITY],
    ['a clock that went far back', backup('complete'), 2, 0],
  ])('%s -> the time until the next', (_, last, hours, expectedMs) => {
    expect(msUntilScheduledBackup([last], schedule, hours * HOUR_MS)).toBe(expectedMs)
  })

  it('the last one lacks a partition without a leader -> repeated early, but only once all have one', () => {
    const omissions = {
      partitions: [{ topicId: 'id', topic: 't', partition: 0, ...ALL_OFFSETS }],
      hasMore: false,
    }
    const whole = backup('complete')
    const last = { ...whole, manifest: { ...whole.manifest!, omissions } }
    const waits = [false, true].map((hasAll) =>
      msUntilScheduledBackup([last], schedule, last.startedAtMs, () => hasAll),
    )
    expect(waits).toEqual([schedule.intervalMs, 5 * 60_000])
  })

  it('failures follow -> the last good backup and the last failure stay; without a schedule, all good ones', () => {
    const backups = [
      backup('complete'),
      backup('complete'),
      backup('failed'),
      backup('failed'),
      backup('running'),
    ]
    const expired = (intervalMs: number) =>
      expiredBackups(backups, { ...schedule, intervalMs }).map((each) => backups.indexOf(each))
    expect([expired(HOUR_MS), expired(0)]).toEqual([[2, 0], [2]])
  })
})
