// Counts letters without reading a whole topic. Offsets alone would count transaction markers and aborted letters too.
import type { Offset } from '../../model/ids.ts'
import type { LetterScan, ScannedPartition } from './letter-scan.ts'

const COUNTED_PAGES_MAX = 20

/**
 * Reads until a page has a letter at every offset, and counts the rest by offsets. So it never counts too few.
 * @param range `readsAll`: whether sources have their own progress, so that only a letter itself shows whether it is done
 * @returns `done`: how many of the letters that were read are not pending
 */
export async function countLetters(
  scan: LetterScan,
  scanned: ScannedPartition,
  range: { readonly from: Offset; readonly to: Offset; readonly readsAll: boolean },
): Promise<{ readonly total: number; readonly done: number }> {
  let [offset, total, done, pages] = [range.from, 0, 0, 0]
  for await (const { letters, nextOffset } of scan.pages(scanned, range)) {
    const hasGaps = letters.length < nextOffset - offset
    offset = nextOffset
    total += letters.length
    done += letters.filter(({ isPending }) => !isPending).length
    if (!range.readsAll && (!hasGaps || ++pages === COUNTED_PAGES_MAX)) break
  }
  return { total: total + Math.max(0, range.to - offset), done }
}
