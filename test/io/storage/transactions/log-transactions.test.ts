// Transactions in a log on a disk, across a truncation.
import { describe, expect, it } from 'vitest'
import { readFile } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import { logOf } from './log-fixtures.ts'
import {
  abort,
  abortedOf,
  aborts,
  data,
  open,
  plain,
  SNAPSHOT,
  stableOffset,
} from './transaction-fixtures.ts'

describe('truncation', () => {
  it.each([
    [0, false],
    [0, true],
    [700, false],
    [700, true],
  ])(
    'TX-22: a marker and %i later transactions are cut, old snapshot: %s -> open until the marker comes again',
    async (laterCount, hasOldSnapshot) => {
      const disk = memoryDisk()
      let log = await logOf(
        [...aborts(1, 2), data(1), plain(), abort(1, { epoch: 1 }), ...aborts(laterCount, 2)],
        disk,
      )
      const snapshot = await readFile(disk, SNAPSHOT)
      await log.truncateTo(4)
      if (hasOldSnapshot) {
        disk.plant(SNAPSHOT, snapshot)
        log = await open(disk.afterPowerLoss())
      }
      expect([stableOffset(log), await abortedOf(log)]).toEqual([2, ['2: 0-1']])
      await log.appendAsLeader(abort(1, { epoch: 1 }), 2, { transactionVersion: 2 }).written
      expect([stableOffset(log), await abortedOf(log)]).toEqual([5, ['2: 0-1', '1: 2-4']])
    },
  )
})
