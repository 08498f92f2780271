import { seededRandom } from '../../src/base/random.ts'
import type { SnapshotFiles } from '../../src/controller/metadata-snapshots.ts'
import type { PersistedState } from '../../src/controller/raft-driver.ts'
import { HardStateFile, RaftLogStore, type StoredLog } from '../../src/controller/raft-log-store.ts'
import type { Entry } from '../../src/core/raft/messages.ts'
import type { HardState } from '../../src/core/raft/raft.ts'
import type { Snapshot } from '../../src/core/raft/raft-log.ts'
import { createNodeCpu } from '../../src/io/platform/node/node-cpu.ts'
import { makeDurableDirectory } from '../../src/io/storage/files/file-system.ts'
import type { MemoryFileSystem } from '../../src/io/storage/files/memory-file-system.ts'
import { LOG_DIRECTORY_SETTINGS_DEFAULT, LogDirectory } from '../../src/io/storage/log-directory.ts'
import { ManualClock } from '../../src/testing/process/manual-clock.ts'
import { MemoryMachine, MemoryProcess } from '../../src/testing/process/memory-process.ts'
import { RecordingLog } from '../../src/testing/process/recording-log.ts'

export const METADATA = '/data/metadata'
const SEGMENT_BYTES = 64 * 1024

export function entry(index: number, term: number, text: string | null = `${term}.${index}`): Entry {
  return { index, term, data: text === null ? null : new Uint8Array(new TextEncoder().encode(text)) }
}

function shown({ hardState, loadedSnapshot: loaded, entries }: StoredLog): string {
  const list = entries.map(({ index, term, data }) => {
    return `${index}/${term}:${data === null ? 'null' : new TextDecoder().decode(data)}`
  })
  const snapshot = loaded === null ? '' : `snapshot ${loaded.snapshot.index}/${loaded.snapshot.term} `
  return `term ${hardState.term} vote ${hardState.votedFor ?? 'none'} | ${snapshot}${list.join(' ')}`
}

const machine = new MemoryMachine()

/** One run of the store on a disk; the run before has ended by then. */
export async function opened(
  fileSystem: MemoryFileSystem,
  segmentBytes = SEGMENT_BYTES,
): Promise<{
  readonly store: RaftLogStore
  readonly snapshots: SnapshotFiles
  readonly log: RecordingLog
  readonly stored: StoredLog
  readonly close: () => Promise<void>
}> {
  machine.reboot()
  const log = new RecordingLog()
  const environment = {
    fileSystem,
    clock: new ManualClock(),
    random: seededRandom(1),
    cpu: createNodeCpu(null),
    log,
    process: new MemoryProcess({ machine }),
  }
  const directory = await LogDirectory.open({
    ...environment,
    path: '/data',
    nodeId: 1,
    settings: LOG_DIRECTORY_SETTINGS_DEFAULT,
    onFailure: () => {},
  })
  await makeDurableDirectory(fileSystem, METADATA)
  const hardState = new HardStateFile(environment, METADATA)
  await hardState.createIfAbsent()
  const store = new RaftLogStore(environment, directory, hardState, segmentBytes)
  const stored = await store.open()
  return {
    store,
    snapshots: store.snapshots,
    log,
    stored,
    close: () => directory.close({ cleanBrokerEpoch: null }),
  }
}

export async function found(fileSystem: MemoryFileSystem): Promise<string> {
  const { stored } = await opened(fileSystem)
  return shown(stored)
}

export interface Step {
  readonly hardState?: HardState
  readonly snapshot?: Snapshot
  readonly entries?: readonly Entry[]
}

export async function persist(
  store: RaftLogStore,
  { hardState = null, snapshot = null, entries = [] }: Partial<PersistedState>,
): Promise<void> {
  await store.persist({ hardState, snapshot, entries })
}
