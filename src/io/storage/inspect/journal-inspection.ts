// Reads the journal of a data directory for `log dump` and `log verify`, with the same scan that recovery uses.
// The journal is a ring of sectors after two copies of a header. One write of the journal, with the entries of many logs, is a round.
// A sequence is a sector's number, which goes on rising when the ring wraps around. An entry has either record batches of one log, or is a
// fence, which voids that log's earlier entries (`isVoid`), so that a replay skips them.

import { batchSizeOf, nextOffsetOf } from '../../../formats/record/batch-format.ts'
import type { Offset, PartitionKey } from '../../../model/ids.ts'
import type { FileDependencies } from '../files/atomic-file.ts'
import { SECTOR_BYTES } from '../files/file-system.ts'
import { positionOfSector } from '../journal/journal-file.ts'
import {
  newestHeader,
  readEntries,
  readHeaderCopies,
  type ScannedEntry,
  summarizeJournal,
} from '../journal/journal-replay.ts'

export interface JournalOverview {
  /** Out of two. */
  readonly validHeaderCopies: number
  readonly sizeBytes: number
  readonly usedBytes: number
  /** The file position of each run of corrupt sectors. */
  readonly corruptPositions: readonly number[]
  /** The position of a corrupt last round; null if there is none. */
  readonly corruptTailPosition: number | null
}

export type JournalItem =
  | { readonly type: 'journal'; readonly overview: JournalOverview }
  | ({ readonly type: 'journal-entry' } & ScannedEntry)

export interface JournalContent {
  readonly overview: JournalOverview
  /** The entries that a replay would apply. */
  readonly entries: number
  /** For each log with such entries, the offset after its last one. */
  readonly endOffsets: ReadonlyMap<PartitionKey, Offset>
}

/** Yields the overview, and then the entries, oldest first. */
export async function* walkJournal(
  { fileSystem, cpu }: FileDependencies,
  path: string,
): AsyncGenerator<JournalItem> {
  const handle = await fileSystem.open(path, 'read')
  try {
    const copies = await readHeaderCopies(handle, cpu)
    const header = newestHeader(copies)
    const file = {
      validHeaderCopies: copies.filter((copy) => copy !== null).length,
      sizeBytes: await handle.size(),
    }
    if (header === null) {
      yield {
        type: 'journal',
        overview: { ...file, usedBytes: 0, corruptPositions: [], corruptTailPosition: null },
      }
      return
    }
    const source = { handle, header, cpu }
    const summary = await summarizeJournal(source)
    const positionOf = (sequence: number): number => positionOfSector(sequence, header.ringSectors)
    const overview = {
      ...file,
      usedBytes: (summary.endSequence - header.startSequence) * SECTOR_BYTES,
      corruptPositions: summary.corruptSequences.map(positionOf),
      corruptTailPosition: summary.isTailCorrupt ? positionOf(summary.endSequence) : null,
    }
    yield { type: 'journal', overview }
    for await (const round of readEntries(source, summary))
      for (const scanned of round) yield { type: 'journal-entry', ...scanned }
  } finally {
    await handle.close()
  }
}

/**
 * A running broker writes the ring while it is scanned, which can look like corruption. So corruption counts only where a second
 * scan finds it again.
 * @returns null if there is no journal.
 */
export async function readJournalContent(
  dependencies: FileDependencies,
  path: string,
): Promise<JournalContent | null> {
  if (!(await dependencies.fileSystem.exists(path))) return null
  const content = await scanContent(dependencies, path)
  const first = content.overview
  if (first.corruptPositions.length === 0 && first.corruptTailPosition === null) return content
  const second = (await scanContent(dependencies, path)).overview
  const corruptPositions = first.corruptPositions.filter((position) =>
    second.corruptPositions.includes(position),
  )
  const corruptTailPosition =
    first.corruptTailPosition === second.corruptTailPosition ? first.corruptTailPosition : null
  return { ...content, overview: { ...first, corruptPositions, corruptTailPosition } }
}

async function scanContent(dependencies: FileDependencies, path: string): Promise<JournalContent> {
  const endOffsets = new Map<PartitionKey, Offset>()
  let overview: JournalOverview | null = null
  let entries = 0
  for await (const item of walkJournal(dependencies, path)) {
    if (item.type === 'journal') overview = item.overview
    else if (item.entry.kind === 'batches' && !item.isVoid) {
      const { key, bytes } = item.entry
      for (let at = 0; at < bytes.length; at += batchSizeOf(bytes, at))
        endOffsets.set(key, nextOffsetOf(bytes, at))
      entries++
    }
  }
  return { overview: overview!, entries, endOffsets }
}
