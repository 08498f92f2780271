// Reads a journal file, and tells a torn tail from corruption. The file is a ring of numbered sectors, each with a checksum. One write of
// the journal is a round, which fills whole sectors. A sector is stale if it is all zeros (never written, or wiped), or if it has a valid
// checksum and the number of an earlier pass through the ring. A fence is an entry that voids the earlier entries of one log.
//
// A power loss leaves each unsynced sector with its old or its new content, and neither looks corrupt. So a stale sector marks a round that
// was never flushed, and the journal ends before it. Invalid sectors are corruption if a later round says that they were synced, or if none
// of them is stale and a whole round follows.
import { concatBytes } from '../../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { PartitionKey } from '../../../model/ids.ts'
import { type ReadableFile, readRange, SECTOR_BYTES } from '../files/file-system.ts'
import {
  decodeEntries,
  decodeHeader,
  decodeSector,
  HEADER_POSITIONS,
  type JournalEntry,
  type JournalHeader,
  positionOfSector,
  RING_POSITION,
  syncedSequenceOf,
} from './journal-file.ts'

const READ_CHUNK_SECTORS = 2048

export interface JournalSource {
  readonly handle: ReadableFile
  readonly header: JournalHeader
  readonly cpu: ChecksumsAndCodecs
}

export interface JournalSummary {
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
