// Counts dead letters without reading a whole topic. A difference of offsets alone would also count transaction markers, and aborted or
// erased letters. A letter is *pending* until it is replayed or skipped, and then *done*. Its *source* is the topic and group that it
// failed in. A *mark* records a letter that is done out of order (letter-marks.ts).
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { marksEndOffset } from './letter-marks.ts'
import type { LetterScan, ScannedPartition } from './letter-scan.ts'

const COUNTED_PAGES_MAX = 20
/** The pages that one count by source reads, besides the first of each partition. The console repeats it every few seconds. */
const SOURCE_COUNT_PAGES_MAX = 40

/**
 * Counts the letters in a range of offsets. It reads pages until offsets look like an exact count: the last page had a letter at every
 * offset, no mark follows, and no letter can be erased. It also stops after COUNTED_PAGES_MAX pages. It counts the rest by offsets, so it
 * never counts too few.
 * @param range `readsAll`: read every page, because sources have their own progress, and only a letter itself shows whether it is done
 * @returns `done`: how many of the letters that were read are not pending
 */
export async function countLetters(
  scan: LetterScan,
  scanned: ScannedPartition,
  range: { readonly from: Offset; readonly to: Offset; readonly readsAll: boolean },
): Promise<{ readonly total: number; readonly done: number; readonly isExact: boolean }> {
  let [offset, total, done, pages] = [range.from, 0, 0, 0]
  for await (const { letters, nextOffset } of scan.pages(scanned, range)) {
    // `hasIndexedTopic` says that the dead-letter topic, or the source of a letter so far, has a key index. Unread letters may then be
    // erased.
    const hasGaps = letters.length < nextOffset - offset || scan.erased.hasIndexedTopic
    offset = nextOffset
    total += letters.length
    done += letters.filter(({ isPending }) => !isPending).length
    const isMarkAhead = offset > scanned.committedOffset && offset < marksEndOffset(scanned.marks)
    if (!range.readsAll && (!(hasGaps || isMarkAhead) || ++pages === COUNTED_PAGES_MAX)) break
  }
  return { total: total + Math.max(0, range.to - offset), done, isExact: offset >= range.to }
}

/** Counts the pending letters of a topic with a single source, which has no progress of its own. */
export async function countPending(scan: LetterScan): Promise<number> {
  let pending = 0
  for (const scanned of scan.partitions) {
    const from = Math.max(scanned.logStartOffset, scanned.committedOffset)
    const { total, done } = await countLetters(scan, scanned, {
      from,
      to: scanned.endOffset,
      readsAll: false,
    })
    pending += total - done
  }
  return pending
}

/**
 * Counts a group's pending letters in a topic that it may share with others. That takes reading every one of them.
 * @throws VltavaError POLICY_VIOLATION if there are too many
 */
export async function countPendingBySource(
  scan: LetterScan,
  { group, topics }: { readonly group: string; readonly topics: readonly string[] },
): Promise<ReadonlyMap<string, number>> {
  const counts = new Map<string, number>()
  let pagesLeft = SOURCE_COUNT_PAGES_MAX + scan.partitions.length
  for (const scanned of scan.partitions) {
    const from = Math.max(scanned.logStartOffset, scanned.committedOffset)
    for await (const { letters } of scan.pages(scanned, { from, to: scanned.endOffset })) {
      if (pagesLeft-- === 0) {
        const detail =
          'Too many are pending to tell the groups apart; "vltava dlq list" counts the whole topic.'
        throw new VltavaError('POLICY_VIOLATION', detail)
      }
      for (const { source, isPending } of letters)
        if (isPending && source?.group === group && topics.includes(source.topic))
          counts.set(source.topic, (counts.get(source.topic) ?? 0) + 1)
    }
  }
  return counts
}
