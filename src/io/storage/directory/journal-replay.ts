// Writes the entries of the journal into their segment files, before any log opens. Replay is idempotent, so a crash during it does
// no harm. Afterwards the files look as if the appends had gone there directly, and log recovery verifies them as usual.
//
// An entry has batches and their position in a segment file. A *fence* is an entry that voids the earlier entries of its log, as before a
// truncation. Large appends bypass the journal, so a segment also has bytes that no entry holds.
import { forEachConcurrently } from '../../../base/async/for-each-concurrently.ts'
import type { Offset, PartitionKey } from '../../../model/ids.ts'
import { type FileHandle, type FileSystem, readRange, writeFully } from '../files/file-system.ts'
import type { JournalBatches } from '../journal/journal-file.ts'
import { type JournalSource, type JournalSummary, readEntries } from '../journal/journal-scan.ts'
import { lastBaseOffsetOf, segmentFiles } from '../segment/segment-files.ts'

/** Entries are collected up to this many bytes, so that each log gets few large writes. */
const PENDING_MAX_BYTES = 8 * 1024 * 1024
const LOGS_IN_PARALLEL = 3

interface ReplayOptions {
  /** Must pool its descriptors, because the last segments of all logs are open at once. */
  readonly fileSystem: FileSystem
  /** The directory of each log. Entries of other logs are skipped: their partitions were deleted or moved away. */
  readonly logDirectories: ReadonlyMap<PartitionKey, string>
}

interface ReplayResult {
  readonly entries: number
  readonly logs: number
  /** Logs with entries that have no place in their files any more, because someone removed or shortened a segment. */
  readonly incompleteLogs: readonly PartitionKey[]
  /** Logs whose last entries were dropped, because a write before them is torn, or looks so after a bit flip. */
  readonly tornLogs: readonly PartitionKey[]
}

export async function replayJournal(
  journal: JournalSource & { readonly summary: JournalSummary },
  { fileSystem, logDirectories }: ReplayOptions,
): Promise<ReplayResult> {
  const replays = new Map<PartitionKey, LogReplay>()
  const forEachLog = (work: (replay: LogReplay) => Promise<void>): Promise<void> =>
    forEachConcurrently([...replays.values()], LOGS_IN_PARALLEL, work)
  let entries = 0
  let pendingBytes = 0
  try {
    for await (const round of readEntries(journal, journal.summary)) {
      for (const { entry, isVoid } of round) {
        const directory = logDirectories.get(entry.key)
        if (entry.kind === 'fence' || isVoid || directory === undefined) continue
        if (!replays.has(entry.key)) replays.set(entry.key, new LogReplay(fileSystem, directory))
        replays.get(entry.key)!.add(entry)
        entries++
        pendingBytes += entry.bytes.length
      }
      if (pendingBytes < PENDING_MAX_BYTES) continue
      await forEachLog((replay) => replay.writePending())
      pendingBytes = 0
    }
    await forEachLog((replay) => replay.finish())
  } finally {
    await forEachLog((replay) => replay.close())
  }
  const logsWhere = (test: (replay: LogReplay) => boolean): PartitionKey[] =>
    [...replays].filter(([, replay]) => test(replay)).map(([key]) => key)
  return {
    entries,
    logs: replays.size,
    incompleteLogs: logsWhere(({ isIncomplete }) => isIncomplete),
    tornLogs: logsWhere(({ isTorn }) => isTorn),
  }
}

/** Entries of one log that follow each other in a segment file. */
interface Run {
  readonly first: JournalBatches
  readonly parts: Uint8Array[]
  endPosition: number
}

class LogReplay {
  isIncomplete = false
  isTorn = false
  readonly #fileSystem: FileSystem
  readonly #directory: string
  readonly #pendingRuns: Run[] = []
  #segment: FileHandle | null = null
  /** -1 if the log has no segment. */
  #lastSegmentBaseOffset: Offset | null = null

  constructor(fileSystem: FileSystem, directory: string) {
    this.#fileSystem = fileSystem
    this.#directory = directory
  }

  add(batches: JournalBatches): void {
    const { segmentBaseOffset, position, bytes } = batches
    const run = this.#pendingRuns.at(-1)
    if (run?.first.segmentBaseOffset === segmentBaseOffset && run.endPosition === position) {
      run.parts.push(bytes)
      run.endPosition += bytes.length
    } else this.#pendingRuns.push({ first: batches, parts: [bytes], endPosition: position + bytes.length })
  }

  async writePending(): Promise<void> {
    const pending = this.#pendingRuns.splice(0)
    if (pending.length === 0 || this.isIncomplete || this.isTorn) return
    const lastBaseOffset = await this.#findLastSegment()
    if (pending.some(({ first }) => first.segmentBaseOffset > lastBaseOffset)) this.isIncomplete = true
    // Earlier segments were fsynced before they were rolled, and may have been compacted, repaired or deleted since.
    const runs = pending.filter(({ first }) => first.segmentBaseOffset === lastBaseOffset)
    if (runs.length === 0) return
    this.#segment ??= await this.#fileSystem.open(
      segmentFiles(this.#directory, lastBaseOffset).log,
      'read-write',
    )
    for (const { first, parts } of runs) {
      if (!(await this.#checkBytesBefore(this.#segment, first))) return
      await writeFully(this.#segment, parts, first.position)
    }
  }

  async finish(): Promise<void> {
    await this.writePending()
    await this.#segment?.sync()
  }

  async close(): Promise<void> {
    await this.#segment?.close()
  }

  async #findLastSegment(): Promise<Offset> {
    this.#lastSegmentBaseOffset ??= lastBaseOffsetOf(await this.#fileSystem.list(this.#directory))
    return this.#lastSegmentBaseOffset
  }

  /**
   * Whether the segment has the bytes that precede an entry. If they were written past the journal and not yet fsynced, the entry names a
   * witness: a byte among them that is not zero. A zero there means that the write was lost. That ends the log, because nothing after it
   * counted as flushed. Writing the entry into the last sector of the lost write would make that torn write look like corruption.
   */
  async #checkBytesBefore(
    handle: FileHandle,
    { position, witnessDistance }: JournalBatches,
  ): Promise<boolean> {
    if (witnessDistance > 0) {
      const at = position - witnessDistance
      const [witness = 0] = await readRange(handle, { position: at, endPosition: at + 1 })
      this.isTorn = witness === 0
      return !this.isTorn
    }
    const isReached = (await handle.size()) >= position
    this.isIncomplete ||= !isReached
    return isReached
  }
}
