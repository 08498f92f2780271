// A controller's snapshots of the metadata: their format, their files, and when the next one is written. On disk and on the wire, a
// snapshot is record batches with one snapshot record per value, and the Raft term as the leader epoch.

import { NEVER, type TaskLoop, type TaskRun, type TaskScope } from '../base/async/task-scope.ts'
import { concatBytes } from '../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../base/cpu.ts'
import { messageWithCauses } from '../base/errors.ts'
import type { ClusterImage } from '../core/metadata/cluster-image.ts'
import {
  imageOfRecords,
  recordsOfImage,
  type SnapshotRecord,
  snapshotRecordSchema,
} from '../core/metadata/image-snapshot.ts'
import { type Entry, SNAPSHOT_MAX_BYTES, type VoterKey } from '../core/raft/messages.ts'
import type { EntryId, Snapshot } from '../core/raft/raft-log.ts'
import { decodeWire, encodeWire } from '../formats/protocol/wire/codec.ts'
import { packValues, unpackValues } from '../formats/record/batch-values.ts'
import {
  isTransientError,
  joinPath,
  readSmallFile,
  removeIfPresent,
  writeFully,
} from '../io/storage/files/file-system.ts'
import { VltavaError } from '../model/errors.ts'
import type { Lineage } from '../model/metadata-lineage.ts'
import type { ControllerContext, ControllerEnvironment } from './controller-context.ts'

interface SnapshotState {
  readonly image: ClusterImage
  /** The term of the last applied entry. */
  readonly term: number
  /** A summary of the log that the snapshot replaces, by which nodes detect that they have different histories. */
  readonly lineage?: Lineage
}

/** Yields the snapshot batch by batch, so that encoding does not block the event loop. */
export function encodeSnapshot(
  { image, term, lineage }: SnapshotState,
  { cpu, wallMs }: { readonly cpu: ChecksumsAndCodecs; readonly wallMs: number },
): Generator<Uint8Array> {
  return packValues(encodeRecords(recordsOfImage(image), lineage), {
    cpu,
    leaderEpoch: term,
    timestampMs: Math.max(0, wallMs),
  })
}

/** The image's voters as Raft identifies them (node id and directory id); undefined before the cluster is bootstrapped. */
export function voterKeysOf({ voters }: ClusterImage): readonly VoterKey[] | undefined {
  return voters.length === 0
    ? undefined
    : voters.map(({ nodeId, directoryId }) => ({ id: nodeId, directoryId }))
}

/** Throws a VltavaError if the snapshot is corrupt or incomplete, or ends at a different offset. */
export function decodeSnapshot({ index, term, data }: Snapshot, cpu: ChecksumsAndCodecs): ClusterImage {
  const image = imageOfRecords(decodeRecords(unpackValues(data, { cpu, leaderEpoch: term })))
  if (image.metadataOffset !== index) {
    throw new VltavaError(
      'CORRUPT_MESSAGE',
      `The metadata snapshot ends at offset ${image.metadataOffset}, it should end at ${index}.`,
    )
  }
  return image
}

/**
 * The lineage in the snapshot's header. A snapshot without one gives a lineage that begins at its own last entry. The snapshot must have
 * passed `decodeSnapshot`.
 */
export function lineageOfSnapshot({ index, term, data }: Snapshot, cpu: ChecksumsAndCodecs): Lineage {
  const [header] = decodeRecords(unpackValues(data, { cpu, leaderEpoch: term }))
  const stored = header?.type === 'snapshot' ? header.lineage : undefined
  return stored ?? { base: { index, term }, termEnds: [] }
}

function* encodeRecords(
  records: Iterable<SnapshotRecord>,
  lineage: Lineage | undefined,
): Generator<Uint8Array> {
  for (const record of records)
    yield encodeWire(snapshotRecordSchema, record.type === 'snapshot' ? { ...record, lineage } : record)
}

function* decodeRecords(values: Iterable<Uint8Array>): Generator<SnapshotRecord> {
  for (const value of values) yield decodeWire(snapshotRecordSchema, value)
}

const FILE_NAME_PATTERN = /^(\d{20})-(\d{10,16})\.checkpoint$/
const TEMP_NAME_PATTERN = /^\d{20}-\d{10,16}\.checkpoint\.part$/
const SNAPSHOTS_KEPT = 2

export interface LoadedSnapshot {
  /** Its `voters` are filled in from the metadata image, because Raft needs them. */
  readonly snapshot: Snapshot
  readonly image: ClusterImage
}

/**
 * Snapshot files, named metadata/<offset>-<term>.checkpoint as in Kafka. Each is written to a temporary file, fsynced and renamed, so a
 * file with the final name is complete (RAFT-28). The latest two are kept: if the latest is corrupt, the node starts from the previous one
 * and replays the log.
 */
export class SnapshotFiles {
  readonly #environment: ControllerEnvironment
  readonly #path: string

  /** @param path the `metadata` directory, which must exist */
  constructor(environment: ControllerEnvironment, path: string) {
    this.#environment = environment
    this.#path = path
  }

  /** Lists the snapshots on disk, newest first, without validating them. */
  async list(): Promise<readonly EntryId[]> {
    const { fileSystem } = this.#environment
    const ids: EntryId[] = []
    for (const { name, isDirectory } of await fileSystem.list(this.#path)) {
      const match = isDirectory ? null : FILE_NAME_PATTERN.exec(name)
      if (match !== null) ids.push({ index: Number(match[1]), term: Number(match[2]) })
    }
    return ids.sort((a, b) => b.index - a.index || b.term - a.term)
  }

  /**
   * Loads the latest intact snapshot and removes temporary files left by a crash. Must run before the first `write`. A corrupt
   * snapshot is renamed to <name>.damaged and never loaded: brokers would delete the partitions missing from it (JEP-19).
   */
  async loadNewest(): Promise<LoadedSnapshot | null> {
    const { cpu, log, fileSystem } = this.#environment
    await this.#removeTempFiles()
    for (const id of await this.list()) {
      const data = await readSmallFile(fileSystem, this.#pathOf(id))
      if (data === null) continue
      const snapshot = { ...id, data }
      try {
        const image = decodeSnapshot(snapshot, cpu)
        const voters = voterKeysOf(image)
        return { snapshot: voters === undefined ? snapshot : { ...snapshot, voters }, image }
      } catch (thrown) {
        if (!(thrown instanceof VltavaError)) throw thrown
        log.error('metadata-snapshot-damaged', { path: this.#pathOf(id), reason: messageWithCauses(thrown) })
        await fileSystem.rename(this.#pathOf(id), `${this.#pathOf(id)}.damaged`)
        await fileSystem.syncDirectory(this.#path)
      }
    }
    return null
  }

  /**
   * Resolves with the snapshot's bytes once it is durable; a failed write leaves only a temporary file. `parts` is consumed
   * lazily, so a generator can encode between writes. Different snapshots may be written concurrently.
   */
  async write(id: EntryId, parts: Iterable<Uint8Array>): Promise<Uint8Array> {
    const { fileSystem } = this.#environment
    const tempPath = `${this.#pathOf(id)}.part`
    const written: Uint8Array[] = []
    let sizeBytes = 0
    const handle = await fileSystem.open(tempPath, 'create')
    try {
      for (const part of parts) {
        if (sizeBytes + part.length > SNAPSHOT_MAX_BYTES) {
          throw new VltavaError(
            'INVALID_REQUEST',
            `A snapshot of the metadata has more than ${SNAPSHOT_MAX_BYTES} bytes, which no node would take.`,
          )
        }
        await writeFully(handle, [part], sizeBytes)
        sizeBytes += part.length
        written.push(part)
      }
      // A temporary file left by an earlier crash may be longer.
      await handle.truncate(sizeBytes)
      await handle.sync()
    } finally {
      await handle.close()
    }
    await fileSystem.rename(tempPath, this.#pathOf(id))
    await fileSystem.syncDirectory(this.#path)
    return concatBytes(written)
  }

  /** Removes all but the latest two snapshots. Returns the last log index that both cover; 0 if there is only one. */
  async removeOld(): Promise<number> {
    const { fileSystem } = this.#environment
    const ids = await this.list()
    const old = ids.slice(SNAPSHOTS_KEPT)
    for (const id of old) await removeIfPresent(fileSystem, this.#pathOf(id))
    if (old.length > 0) await fileSystem.syncDirectory(this.#path)
    return ids[SNAPSHOTS_KEPT - 1]?.index ?? 0
  }

  async #removeTempFiles(): Promise<void> {
    const { fileSystem } = this.#environment
    for (const { name } of await fileSystem.list(this.#path)) {
      if (TEMP_NAME_PATTERN.test(name)) await removeIfPresent(fileSystem, joinPath(this.#path, name))
    }
  }

  #pathOf({ index, term }: EntryId): string {
    const name = `${String(index).padStart(20, '0')}-${String(term).padStart(10, '0')}.checkpoint`
    return joinPath(this.#path, name)
  }
}

/** Added to each log entry's size, so that empty entries also count toward the next snapshot. */
const ENTRY_OVERHEAD_BYTES = 24

/** Writes a snapshot of the committed metadata when due, one at a time. The image is immutable, so commits continue meanwhile. */
export class SnapshotGenerator {
  readonly #context: ControllerContext
  readonly #tasks: TaskScope
  readonly #files: SnapshotFiles
  readonly #onWritten: (snapshot: Snapshot) => void
  /** One task for all snapshots, so that its failures add up however far apart they are. */
  readonly #writer: TaskLoop
  #bytesSinceSnapshot = 0
  #lastSnapshotAtMs: number
  /** The state that is being written. */
  #pending: SnapshotState | null = null

  /** @param onWritten called once a snapshot is durable; controller.ts then drops the log entries that it covers */
  constructor(context: ControllerContext, files: SnapshotFiles, onWritten: (snapshot: Snapshot) => void) {
    this.#context = context
    this.#tasks = context.tasks.child()
    this.#files = files
    this.#onWritten = onWritten
    this.#lastSnapshotAtMs = context.clock.monotonicMs()
    this.#writer = this.#tasks.whenWoken({ name: 'metadata-snapshot', onError: 'fatal' }, async (run) => {
      await this.#writeSnapshot(this.#pending!, run)
      this.#pending = null
      return NEVER
    })
  }

  /** Starts a snapshot if one is due. `state` is the state after applying the newly committed `entries`. */
  maybeSnapshot(entries: readonly Entry[], state: SnapshotState): void {
    for (const { data } of entries) this.#bytesSinceSnapshot += ENTRY_OVERHEAD_BYTES + (data?.length ?? 0)
    const { bytesBetweenSnapshots, snapshotIntervalMs } = this.#context.settings
    const nowMs = this.#context.clock.monotonicMs()
    const isDue =
      this.#bytesSinceSnapshot >= bytesBetweenSnapshots ||
      (snapshotIntervalMs > 0 && nowMs - this.#lastSnapshotAtMs >= snapshotIntervalMs)
    if (!isDue || this.#pending !== null) return
    this.resetSnapshotTriggers()
    this.#pending = state
    this.#writer.wake()
  }

  /** Call when a snapshot starts locally or arrives from the leader. */
  resetSnapshotTriggers(): void {
    this.#bytesSinceSnapshot = 0
    this.#lastSnapshotAtMs = this.#context.clock.monotonicMs()
  }

  /** Resolves when no snapshot write is in flight. */
  async stop(): Promise<void> {
    await this.#tasks.stop()
  }

  async #writeSnapshot(state: SnapshotState, run: TaskRun): Promise<void> {
    const { clock, cpu, log } = this.#context
    const id = { index: state.image.metadataOffset, term: state.term }
    try {
      const data = await this.#files.write(id, encodeSnapshot(state, { cpu, wallMs: clock.wallMs() }))
      if (this.#tasks.isStopped) return
      log.info('metadata-snapshot-made', { ...id, bytes: data.length })
      this.#onWritten({ ...id, data })
    } catch (error) {
      if (this.#tasks.isStopped) return
      if (!isTransientError(error)) throw error
      // Not fatal, since the log is still complete. The next snapshot is attempted after the usual interval.
      run.recordFailure(error)
      log.error('metadata-snapshot-not-made', { ...id, error })
    }
  }
}
