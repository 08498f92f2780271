// One file with an offset for each log of a data directory, such as the recovery points (Kafka: OffsetCheckpointFile). A file per
// log would cost one atomic replace each, and a disk manages only 1,400 to 3,900 of those per second.
import { type Deferred, deferred } from '../../../base/async/deferred.ts'
import type { Log } from '../../../base/log.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { type AtomicFile, isNonNegativeInteger } from '../files/atomic-file.ts'

export const CHECKPOINT_VERSION = 1

export class OffsetCheckpoint {
  readonly #file: AtomicFile
  readonly #getCurrentOffsets: () => ReadonlyMap<string, Offset>
  #nextSave: Deferred<void> | null = null
  #isSaving = false
  #isCorrupt = false

  constructor(file: AtomicFile, getCurrentOffsets: () => ReadonlyMap<string, Offset>) {
    this.#file = file
    this.#getCurrentOffsets = getCurrentOffsets
  }

  /** Returns an empty map if the file is absent or corrupt. */
  async load(log: Log): Promise<Map<string, Offset>> {
    const content = await this.#file.read()
    if (content.status === 'newer') {
      throw new VltavaError(
        'UNSUPPORTED_VERSION',
        `${this.#file.path} has format version ${content.version}; this release reads up to ${CHECKPOINT_VERSION}.`,
      )
    }
    const offsets = content.status === 'ok' ? parseOffsets(content.data) : null
    if (offsets === null && content.status !== 'absent') {
      this.#isCorrupt = true
      log.warn('checkpoint-damaged', { path: this.#file.path })
    }
    return offsets ?? new Map()
  }

  get wasCorrupt(): boolean {
    return this.#isCorrupt
  }

  /** Writes the current offsets to the file. Calls made during a write are coalesced into one further write. */
  save(): Promise<void> {
    this.#nextSave ??= deferred()
    const { promise } = this.#nextSave
    if (!this.#isSaving) {
      this.#isSaving = true
      this.#runPendingSaves().catch(() => {})
    }
    return promise
  }

  async #runPendingSaves(): Promise<void> {
    while (this.#nextSave !== null) {
      const saved = this.#nextSave
      this.#nextSave = null
      await this.#file.write([...this.#getCurrentOffsets()]).then(saved.resolve, saved.reject)
    }
    this.#isSaving = false
  }
}

function parseOffsets(data: unknown): Map<string, Offset> | null {
  if (!Array.isArray(data)) return null
  const offsets = new Map<string, Offset>()
  for (const pair of data as unknown[]) {
    if (!Array.isArray(pair)) return null
    const [key, offset] = pair as unknown[]
    if (typeof key !== 'string' || !isNonNegativeInteger(offset)) return null
    offsets.set(key, offset)
  }
  return offsets
}
