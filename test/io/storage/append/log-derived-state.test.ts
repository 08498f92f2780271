import { describe, expect, it, vi } from 'vitest'
import { type Log, silentLog } from '../../../../src/base/log.ts'
import { EpochHistory } from '../../../../src/core/log/epoch-history.ts'
import { ProducerBudget } from '../../../../src/core/log/producer-state.ts'
import { ProducerTable } from '../../../../src/core/log/producer-table.ts'
import { AtomicFile } from '../../../../src/io/storage/files/atomic-file.ts'
import { posixError } from '../../../../src/io/storage/files/file-system.ts'
import type { LocalLog } from '../../../../src/io/storage/segment/local-log.ts'
import { LogProducers } from '../../../../src/io/storage/state/log-producers.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { batchOf, cpu } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'

describe("the snapshots of a log's producers", () => {
  it.each(['encoding', 'writing'])(
    '%s a snapshot fails -> the next roll saves one, and a roll during that save is skipped',
    async (failingStep) => {
      let failing: string | null = failingStep
      const warnings: string[] = []

      const fileSystem = memoryDisk({
        onOperation: ({ path }) => (failing === 'writing' ? posixError('ENOSPC', path) : undefined),
      })
      const file = new AtomicFile({ fileSystem, cpu }, '/snapshot', 'snapshot', 1)
      const log: Log = { ...silentLog, warn: (event) => warnings.push(event) }
      const manager = new LogProducers({
        segments: { context: { log } } as LocalLog,
        epochs: new EpochHistory([{ epoch: 1, startOffset: 0 }]),
        clock: new ManualClock(),
        budget: new ProducerBudget(Number.POSITIVE_INFINITY),
        file,
        names: [],
      })
      const snapshot = manager.state.snapshot()
      const unencodable = new ProducerTable()
      unencodable[Symbol.iterator] = () => {
        throw new RangeError('Array buffer allocation failed')
      }
      vi.spyOn(manager.state, 'isEmpty', 'get').mockReturnValue(false)
      vi.spyOn(manager.state, 'snapshot').mockImplementation(() =>
        failing === 'encoding' ? { ...snapshot, entries: unencodable } : snapshot,
      )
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
      expect(await file.read()).toEqual({
        status: 'ok',
        data: { endOffset: 2, leaderEpoch: 1, producers: [] },
      })
      expect(warnings).toEqual(['producer-state-not-saved'])
    },
  )
})
