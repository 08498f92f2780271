import { describe, expect, it } from 'vitest'
import { silentLog } from '../../../../src/base/log.ts'
import { EpochHistory } from '../../../../src/core/log/epoch-history.ts'
import {
  type LogDerivedState,
  LogDerivedStateManager,
} from '../../../../src/io/storage/append/log-derived-state.ts'
import { AtomicFile } from '../../../../src/io/storage/files/atomic-file.ts'
import { posixError } from '../../../../src/io/storage/files/memory-file-system.ts'
import type { LogSegments } from '../../../../src/io/storage/segment/log-segment.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { batchOf, cpu } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'

describe('the snapshots of derived state', () => {
  it.each(['encoding', 'writing'])(
    '%s a snapshot fails -> the next roll saves one, and a roll during that save is skipped',
    async (failingStep) => {
      let failing: string | null = failingStep
      const warnings: string[] = []
      const state: LogDerivedState = {
        isEmpty: false,
        apply() {},
        applyRepaired() {},
        truncateTo() {},
        dependsOn: () => false,
        snapshot: (id) => () => {
          if (failing === 'encoding') throw new RangeError('Array buffer allocation failed')
          return id
        },
        restore: () => true,
        clear() {},
      }
      const fileSystem = memoryDisk({
        onOperation: ({ path }) => (failing === 'writing' ? posixError('ENOSPC', path) : undefined),
      })
      const file = new AtomicFile({ fileSystem, cpu, path: '/snapshot', format: 'snapshot', version: 1 })
      const context: LogSegments['context'] = {
        cpu,
        log: { ...silentLog, warn: (event) => warnings.push(event) },
      }
      const manager = new LogDerivedStateManager(state, {
        segments: { context } as LogSegments,
        epochs: new EpochHistory([{ epoch: 1, startOffset: 0 }]),
        clock: new ManualClock(),
        file,
        hasSnapshotFile: false,
      })
      const rollAt = (endOffset: number): void => {
        manager.apply(batchOf({ text: 'a' }), endOffset)
        manager.onRoll()
      }

      rollAt(1)
      await manager.waitForSnapshotSaves()
      expect(fileSystem.peek(file.path)).toBeNull()

      failing = null
      rollAt(2)
      rollAt(3)
      await manager.waitForSnapshotSaves()
      expect(await file.read()).toEqual({ status: 'ok', data: { endOffset: 2, leaderEpoch: 1 } })
      expect(warnings).toEqual(['producer-state-not-saved'])
    },
  )
})
