// Snapshot files, named metadata/<offset>-<term>.checkpoint as in Kafka. Each is written to a temporary file, fsynced and
// renamed, so a file with the final name is complete (RAFT-28). The latest two are kept: if the latest is corrupt, the node
// starts from the previous one and replays the log.

import { concatBytes } from '../base/bytes.ts'
import { messageWithCauses } from '../base/error-causes.ts'
import type { ClusterImage } from '../core/metadata/cluster-image.ts'
import { SNAPSHOT_MAX_BYTES } from '../core/raft/messages.ts'
import type { EntryId, Snapshot } from '../core/raft/raft-log.ts'
import { joinPath, readSmallFile, removeIfPresent, writeFully } from '../io/storage/files/file-system.ts'
import { VltavaError } from '../model/errors.ts'
import type { ControllerEnvironment } from './controller-environment.ts'
import { decodeSnapshot, voterKeysOf } from './metadata-snapshot.ts'

const FILE_NAME_PATTERN = /^(\d{20})-(\d{10,16})\.checkpoint$/
const TEMP_NAME_PATTERN = /^\d{20}-\d{10,16}\.checkpoint\.part$/
const SNAPSHOTS_KEPT = 2

export interface LoadedSnapshot {
  /** Its `voters` are filled in from the metadata image, because Raft needs them. */
  readonly snapshot: Snapshot
  readonly image: ClusterImage
}

export interface SnapshotFilesOptions extends Pick<ControllerEnvironment, 'fileSystem' | 'cpu' | 'log'> {
  /** The `metadata` directory, which must exist. */
  readonly path: string
}

export class SnapshotFiles {
  readonly #options: SnapshotFilesOptions

  constructor(options: SnapshotFilesOptions) {
    this.#options = options
  }

  /** Lists the snapshots on disk, newest first, without validating them. */
  async list(): Promise<readonly EntryId[]> {
    const { fileSystem, path } = this.#options
    const ids: EntryId[] = []
    for (const { name, isDirectory } of await fileSystem.list(path)) {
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
    const { cpu, log, fileSystem, path } = this.#options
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
        await fileSystem.syncDirectory(path)
      }
    }
    return null
  }

  /**
   * Resolves with the snapshot's bytes once it is durable; a failed write leaves only a temporary file. `parts` is consumed
   * lazily, so a generator can encode between writes. Different snapshots may be written concurrently.
   */
  async write(id: EntryId, parts: Iterable<Uint8Array>): Promise<Uint8Array> {
    const { fileSystem, path } = this.#options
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
    await fileSystem.syncDirectory(path)
    return concatBytes(written)
  }

  /** Removes all but the latest two snapshots. Returns the last log index that both cover; 0 if there is only one. */
  async removeOld(): Promise<number> {
    const { fileSystem, path } = this.#options
    const ids = await this.list()
    const old = ids.slice(SNAPSHOTS_KEPT)
    for (const id of old) await removeIfPresent(fileSystem, this.#pathOf(id))
    if (old.length > 0) await fileSystem.syncDirectory(path)
    return ids[SNAPSHOTS_KEPT - 1]?.index ?? 0
  }

  async #removeTempFiles(): Promise<void> {
    const { fileSystem, path } = this.#options
    for (const { name } of await fileSystem.list(path)) {
      if (TEMP_NAME_PATTERN.test(name)) await removeIfPresent(fileSystem, joinPath(path, name))
    }
  }

  #pathOf({ index, term }: EntryId): string {
    const name = `${String(index).padStart(20, '0')}-${String(term).padStart(10, '0')}.checkpoint`
    return joinPath(this.#options.path, name)
  }
}
