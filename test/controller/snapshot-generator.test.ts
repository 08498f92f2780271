import { describe, expect, it } from 'vitest'
import { TaskScope } from '../../src/base/async/task-scope.ts'
import { SnapshotFiles, SnapshotGenerator } from '../../src/controller/metadata-snapshots.ts'
import { EMPTY_IMAGE } from '../../src/core/metadata/cluster-image.ts'
import type { Snapshot } from '../../src/core/raft/raft-log.ts'
import { MemoryFileSystem } from '../../src/io/storage/files/memory-file-system.ts'
import { ManualClock } from '../../src/testing/process/manual-clock.ts'
import { MemoryProcess } from '../../src/testing/process/memory-process.ts'
import { RecordingLog } from '../../src/testing/process/recording-log.ts'
import { cpu } from '../formats/record/batches.ts'
import { contextWith } from './context-fixture.ts'

describe('snapshot maker', () => {
  it.each(['descriptorsMax', 'capacityBytes'] as const)(
    'STO-16, STO-17: nothing left of %s -> the node goes on, and the next one is made',
    async (limit) => {
      const fileSystem = new MemoryFileSystem()
      await fileSystem.makeDirectory('/metadata')
      const log = new RecordingLog()
      const process = new MemoryProcess()
      const clock = new ManualClock()
      const made: Snapshot[] = []
      const tasks = new TaskScope({ clock, process })
      const settings = { bytesBetweenSnapshots: 1, snapshotIntervalMs: 0 }
      const context = contextWith({ clock, cpu, log, fileSystem, tasks, settings })
      const files = new SnapshotFiles(context, '/metadata')
      const maker = new SnapshotGenerator(context, files, (snapshot) => made.push(snapshot))
      const commit = async (): Promise<void> => {
        maker.maybeSnapshot([{ index: 1, term: 1, data: null }], { image: EMPTY_IMAGE, term: 1 })
        for (let i = 0; i < 100; i++) await Promise.resolve()
      }
      fileSystem[limit] = 0
      await commit()
      expect(process.failures).toEqual([])
      expect(log.named('metadata-snapshot-not-made')).toHaveLength(1)
      fileSystem[limit] = null
      await commit()
      expect(made).toHaveLength(1)
    },
  )
})
