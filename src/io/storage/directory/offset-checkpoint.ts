// One file with an offset for each log of a data directory, such as the recovery points (Kafka: OffsetCheckpointFile). A file per
// log would cost one atomic replace each, and a disk manages only 1,400 to 3,900 of those per second.
//
// A large checkpoint is not rewritten for each log that is created or deleted. Those entries go into a second, small file of changes, until
// the next whole write. The changes name the checksum of the entries to which they apply, so a whole write voids them in the same step, even
// one by a release that does not know them. To such a release, they look like creations and deletions that a crash has interrupted.
import { type Deferred, deferred } from '../../../base/async/deferred.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Log } from '../../../base/log.ts'
import type { Offset } from '../../../model/ids.ts'
import { type AtomicFile, isNonNegativeInteger, isObject } from '../files/atomic-file.ts'

export const CHECKPOINT_VERSION = 1
export const CHANGES_SUFFIX = '-changes'

/** The most entries in the file of changes. A checkpoint that has no more than these is always written whole. */
export const CHANGED_KEYS_MAX = 128

interface OffsetCheckpointOptions {
  readonly cpu: ChecksumsAndCodecs
  readonly file: AtomicFile
  /** Without it, the checkpoint is always written whole. */
  readonly changesFile?: AtomicFile
  readonly offsets: () => ReadonlyMap<string, Offset>
  readonly beforeWholeWrite?: () => void
}

interface Changes {
  readonly checksum: number
  readonly added: ReadonlyMap<string, Offset>
  readonly removed: readonly string[]
}

export class OffsetCheckpoint {
  readonly #options: OffsetCheckpointOptions
  /** The keys that were added or removed since the last whole write, each with the number of the last write that began before that. */
  readonly #changedKeys = new Map<string, number>()
  #writeCount = 0
  /** The checksum of the entries in the main file; null if the next write must be a whole one. */
  #checksum: number | null = null
  #needsWholeWrite = false
  #hasChangesFile = false
  #nextSave: Deferred<void> | null = null
  #isSaving = false
  #isCorrupt = false

  constructor(options: OffsetCheckpointOptions) {
    this.#options = options
  }

  /** Returns an empty map if the file is absent or corrupt. */
  async load(log: Log): Promise<Map<string, Offset>> {
    const { file, changesFile } = this.#options
    const offsets = (await this.#read(file, parseOffsets, log)) ?? new Map<string, Offset>()
    const changes = changesFile && (await this.#read(changesFile, parseChanges, log))
    this.#hasChangesFile = changes !== undefined
    if (!changes || changes.checksum !== this.#checksumOf([...offsets])) return offsets
    for (const key of changes.removed) offsets.delete(key)
    for (const [key, offset] of changes.added) offsets.set(key, offset)
    for (const key of [...changes.removed, ...changes.added.keys()]) this.#changedKeys.set(key, 0)
    return offsets
  }

  get wasCorrupt(): boolean {
    return this.#isCorrupt
  }

  /** Whether the file of changes exists, which the next `save` removes. */
  get hasChangesFile(): boolean {
    return this.#hasChangesFile
  }

  /** Whether the key was added or removed since the last whole write. */
  hasChanged(key: string): boolean {
    return this.#changedKeys.has(key)
  }

  /**
   * Writes the current offsets. Calls made during a write are coalesced into one further write.
   * @param keys if given, only the addition or removal of these keys has to become durable.
   */
  save(keys?: readonly string[]): Promise<void> {
    if (keys === undefined) this.#needsWholeWrite = true
    else for (const key of keys) this.#changedKeys.set(key, this.#writeCount)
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
      this.#writeCount++
      const isWhole =
        this.#needsWholeWrite || this.#checksum === null || this.#changedKeys.size > CHANGED_KEYS_MAX
      await (isWhole ? this.#writeWhole() : this.#writeChanges()).then(saved.resolve, saved.reject)
    }
    this.#isSaving = false
  }

  async #writeWhole(): Promise<void> {
    const { file, changesFile, offsets, beforeWholeWrite } = this.#options
    this.#needsWholeWrite = false
    this.#checksum = null
    beforeWholeWrite?.()
    const entries = [...offsets()]
    await file.write(entries)
    // The new entries may equal the old ones, if the changes have been undone.
    if (this.#hasChangesFile) await changesFile!.remove()
    this.#hasChangesFile = false
    for (const [key, write] of this.#changedKeys) if (write < this.#writeCount) this.#changedKeys.delete(key)
    if (changesFile && entries.length > CHANGED_KEYS_MAX) this.#checksum = this.#checksumOf(entries)
  }

  #writeChanges(): Promise<void> {
    const offsets = this.#options.offsets()
    const keys = [...this.#changedKeys.keys()]
    const added = keys.filter((key) => offsets.has(key)).map((key) => [key, offsets.get(key)])
    const removed = keys.filter((key) => !offsets.has(key))
    this.#hasChangesFile = true
    return this.#options.changesFile!.write({ checksum: this.#checksum, added, removed })
  }

  #checksumOf(entries: readonly (readonly [string, Offset])[]): number {
    const { cpu } = this.#options
    return cpu.crc32c(cpu.encodeUtf8(JSON.stringify(entries)))
  }

  /** Resolves to undefined if the file is absent, and to null if it is corrupt. */
  async #read<T>(
    file: AtomicFile,
    parse: (data: unknown) => T | null,
    log: Log,
  ): Promise<T | null | undefined> {
    const content = await file.read()
    if (content.status === 'absent') return undefined
    if (content.status === 'newer') throw file.unsupportedVersionError(content.version)
    const parsed = content.status === 'ok' ? parse(content.data) : null
    if (parsed === null) {
      this.#isCorrupt = true
      log.warn('checkpoint-damaged', { path: file.path })
    }
    return parsed
  }
}

export function parseChanges(data: unknown): Changes | null {
  if (!isObject(data)) return null
  const { checksum, removed } = data
  const added = parseOffsets(data['added'])
  const areKeys = Array.isArray(removed) && removed.every((key) => typeof key === 'string')
  return isNonNegativeInteger(checksum) && added !== null && areKeys ? { checksum, added, removed } : null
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
