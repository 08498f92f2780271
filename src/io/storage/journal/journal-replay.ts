// Reads and replays a journal file, telling a torn tail from corruption. It is a ring of numbered sectors with checksums. One write of
// the journal is a round, which fills whole sectors. A sector is stale if it is all zeros (never written, or wiped), or if it has a valid
// checksum and the number of an earlier pass through the ring. A fence is an entry that voids the earlier entries of one log.
//
// A power loss leaves each unsynced sector with its old or its new content, and neither looks corrupt. So a stale sector marks a round that
// was never flushed, and the journal ends before it. Invalid sectors are corruption if a later round says that they were synced, or if none
// of them is stale and a whole round follows.
//
// The journal is the write-ahead log of a data directory. Small appends of all logs go into it, so that one fsync makes them all durable,
// and their segments are written later. In its header, `startSequence` is the sector at which replay begins, because earlier entries are in
// fsynced segments. `isClosed` is set by a clean stop, which leaves no entries.

import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import { concatBytes } from '../../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Offset, PartitionKey } from '../../../model/ids.ts'
import {
  type FileHandle,
  type FileSystem,
  type ReadableFile,
  readRange,
  SECTOR_BYTES,
  writeFully,
} from '../files/file-system.ts'
import { lastBaseOffsetOf, segmentFiles } from '../segment/segment-files.ts'
import {
  decodeEntries,
  decodeHeader,
  decodeSector,
  HEADER_POSITIONS,
  type JournalBatches,
  type JournalEntry,
  type JournalHeader,
  positionOfSector,
  RING_POSITION,
  syncedSequenceOf,
} from './journal-file.ts'

const READ_CHUNK_SECTORS = 2048

interface JournalSource {
  readonly handle: ReadableFile
  readonly header: JournalHeader
  readonly cpu: ChecksumsAndCodecs
}

interface JournalSummary {
  /** The sector after the last round that counts. A sequence is a sector's number, which goes on rising when the ring wraps around. */
  readonly endSequence: number
  /** The first sector of each run of corrupt sectors inside the journal. Entries of any log may be lost there. */
  readonly corruptSequences: readonly number[]
  /** Whether the journal ends at a corrupt sector, which may have been an acknowledged last round. */
  readonly isTailCorrupt: boolean
  /** The round of each log's last fence. */
  readonly fenceSequences: ReadonlyMap<PartitionKey, number>
}

export interface ScannedEntry {
  /** The first sector of the entry's round. */
  readonly sequence: number
  readonly entry: JournalEntry
  /** Whether a fence has voided the entry, so that replay skips it. */
  readonly isVoid: boolean
}

interface ScannedRound {
  readonly sequence: number
  readonly endSequence: number
  readonly payload: Uint8Array
}

/** Consecutive sectors that belong to no whole round. */
interface Gap {
  readonly sequence: number
  startsWithCorruption: boolean
  hasStaleSector: boolean
}

/** Reads both copies of the header; null stands for a corrupt one. */
export async function readHeaderCopies(
  handle: ReadableFile,
  cpu: ChecksumsAndCodecs,
): Promise<(JournalHeader | null)[]> {
  const bytes = await readRange(handle, { position: 0, endPosition: RING_POSITION })
  return HEADER_POSITIONS.map((at) => decodeHeader(bytes.subarray(at, at + SECTOR_BYTES), cpu))
}

/** The copies differ after a torn write. Either is safe then, and the newer one leaves less to replay. */
export function newestHeader(copies: readonly (JournalHeader | null)[]): JournalHeader | null {
  const valid = copies.filter((header) => header !== null)
  return valid.toSorted((a, b) => b.startSequence - a.startSequence)[0] ?? null
}

/** Scans the whole ring, because only the rounds after a gap can show that the gap is corruption. */
export async function summarizeJournal(source: JournalSource): Promise<JournalSummary> {
  const { startSequence, ringSectors, isClosed } = source.header
  const gaps: Gap[] = []
  const fenceSequences = new Map<PartitionKey, number>()
  let lastRoundEnd = startSequence
  let syncedSequence = startSequence
  for await (const round of readRounds(source, startSequence + (isClosed ? 0 : ringSectors), gaps)) {
    lastRoundEnd = round.endSequence
    // Each round records the sequence below which all sectors were durable when it was written.
    syncedSequence = Math.max(syncedSequence, syncedSequenceOf(round.payload))
    for (const { kind, key } of decodeEntries(round.payload, source.cpu))
      if (kind === 'fence') fenceSequences.set(key, round.sequence)
  }
  // The journal ends at the first gap that is not known to have been synced, and that has a stale sector or no whole round after it.
  const tail = gaps.find(
    ({ sequence, hasStaleSector }) =>
      sequence >= syncedSequence && (hasStaleSector || sequence >= lastRoundEnd),
  )
  const endSequence = tail?.sequence ?? lastRoundEnd
  return {
    endSequence,
    corruptSequences: gaps.map(({ sequence }) => sequence).filter((sequence) => sequence < endSequence),
    isTailCorrupt: tail?.startsWithCorruption ?? false,
    fenceSequences,
  }
}

/** Yields the entries of each whole round, oldest first. */
export async function* readEntries(
  source: JournalSource,
  { endSequence, fenceSequences }: JournalSummary,
): AsyncGenerator<readonly ScannedEntry[]> {
  for await (const { sequence, payload } of readRounds(source, endSequence, [])) {
    yield Array.from(decodeEntries(payload, source.cpu), (entry) => ({
      sequence,
      entry,
      isVoid: entry.kind === 'batches' && sequence <= (fenceSequences.get(entry.key) ?? -1),
    }))
  }
}

/** Yields the whole rounds below `endSequence`, and adds what lies between them to `gaps`. */
async function* readRounds(
  { handle, header, cpu }: JournalSource,
  endSequence: number,
  gaps: Gap[],
): AsyncGenerator<ScannedRound> {
  const { ringSectors, startSequence } = header
  let lastRoundEnd = startSequence
  // The payloads of the round being read; null outside a round, and after a bad sector until the next round's first one.
  let parts: Uint8Array[] | null = null
  const markGap = (state: 'stale' | 'corrupt'): void => {
    if (gaps.at(-1)?.sequence !== lastRoundEnd)
      gaps.push({ sequence: lastRoundEnd, startsWithCorruption: state === 'corrupt', hasStaleSector: false })
    gaps.at(-1)!.hasStaleSector ||= state === 'stale'
    parts = null
  }
  for (let sequence = startSequence; sequence < endSequence; ) {
    const count = Math.min(READ_CHUNK_SECTORS, endSequence - sequence, ringSectors - (sequence % ringSectors))
    const position = positionOfSector(sequence, ringSectors)
    const chunk = await readRange(handle, { position, endPosition: position + count * SECTOR_BYTES })
    for (let at = 0; at < count * SECTOR_BYTES; at += SECTOR_BYTES, sequence++) {
      const sector = decodeSector(chunk.subarray(at, at + SECTOR_BYTES), sequence, cpu)
      if (sector.state !== 'valid') {
        markGap(sector.state)
        continue
      }
      if (sector.isFirst) parts = []
      parts?.push(sector.payload)
      if (!sector.isLast || parts === null) continue
      lastRoundEnd = sequence + 1
      yield { sequence: lastRoundEnd - parts.length, endSequence: lastRoundEnd, payload: concatBytes(parts) }
      parts = null
    }
  }
}

/** Entries are collected up to this many bytes, so that each log gets few large writes. */
const PENDING_MAX_BYTES = 8 * 1024 * 1024
const LOGS_IN_PARALLEL = 3

interface ReplayResult {
  readonly entries: number
  readonly logs: number
  /** Logs with entries that have no place in their files any more, because someone removed or shortened a segment. */
  readonly incompleteLogs: readonly PartitionKey[]
  /** Logs whose last entries were dropped, because a write before them is torn, or looks so after a bit flip. */
  readonly tornLogs: readonly PartitionKey[]
}

/**
 * Writes the entries of the journal into their segment files, before any log opens. Replay is idempotent, so a crash during it does no
 * harm. Afterwards the files look as if the appends had gone there directly, and log recovery verifies them as usual. Large appends bypass
 * the journal, so a segment also has bytes that no entry holds.
 * @param fileSystem must pool its descriptors, because the last segments of all logs are open at once.
 * @param logDirectories entries of other logs are skipped: their partitions were deleted or moved away.
 */
export async function replayJournal(
  source: JournalSource,
  summary: JournalSummary,
  fileSystem: FileSystem,
  logDirectories: ReadonlyMap<PartitionKey, string>,
): Promise<ReplayResult> {
  const replays = new Map<PartitionKey, LogReplay>()
  const forEachLog = (work: (replay: LogReplay) => Promise<void>): Promise<void> =>
    forEachConcurrently([...replays.values()], LOGS_IN_PARALLEL, work)
  let entries = 0
  let pendingBytes = 0
  try {
    for await (const round of readEntries(source, summary)) {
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
  /** null until the directory is listed; -1 if the log has no segment. */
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
