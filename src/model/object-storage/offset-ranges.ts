// Sets of offsets, as sorted lists of ranges that neither overlap nor touch.
import { type Infer, struct } from '../../base/schema.ts'
import { offsetSchema } from '../id-schemas.ts'

/** The most ranges in one set. Beyond it, the closest neighbours merge, so a set may have more offsets than were added, but never fewer. */
export const OFFSET_RANGES_MAX = 8

export const offsetRangeSchema = struct({
  /** The first offset. */
  startOffset: offsetSchema,
  /** The offset after the last one. */
  endOffset: offsetSchema,
})

export type OffsetRange = Infer<typeof offsetRangeSchema>

export function overlaps(a: OffsetRange, b: OffsetRange): boolean {
  return Math.max(a.startOffset, b.startOffset) < Math.min(a.endOffset, b.endOffset)
}

/** The offsets that both ranges have. The result may be an empty range. */
export function intersection(a: OffsetRange, b: OffsetRange): OffsetRange {
  const startOffset = Math.max(a.startOffset, b.startOffset)
  return { startOffset, endOffset: Math.max(startOffset, Math.min(a.endOffset, b.endOffset)) }
}

/** @param ranges in any order */
export function unionOf(ranges: readonly OffsetRange[], rangesMax = OFFSET_RANGES_MAX): OffsetRange[] {
  const merged: { startOffset: number; endOffset: number }[] = []
  for (const { startOffset, endOffset } of ranges.toSorted((a, b) => a.startOffset - b.startOffset)) {
    if (endOffset <= startOffset) continue
    const last = merged.at(-1)
    if (last !== undefined && startOffset <= last.endOffset)
      last.endOffset = Math.max(last.endOffset, endOffset)
    else merged.push({ startOffset, endOffset })
    if (merged.length <= rangesMax) continue
    const gaps = merged.slice(1).map((range, i) => range.startOffset - merged[i]!.endOffset)
    const narrowest = gaps.indexOf(Math.min(...gaps))
    merged[narrowest]!.endOffset = merged.splice(narrowest + 1, 1)[0]!.endOffset
  }
  return merged
}

/** Removes offsets from a set. It never merges neighbours, so the result can have more than OFFSET_RANGES_MAX ranges. */
export function subtract(ranges: readonly OffsetRange[], removed: readonly OffsetRange[]): OffsetRange[] {
  let left = [...ranges]
  for (const hole of removed)
    left = left
      .flatMap(({ startOffset, endOffset }) => [
        { startOffset, endOffset: Math.min(endOffset, hole.startOffset) },
        { startOffset: Math.max(startOffset, hole.endOffset), endOffset },
      ])
      .filter(({ startOffset, endOffset }) => startOffset < endOffset)
  return left
}

/** Such as `0 to 99, 200 to 249`. */
export function describeRanges(ranges: readonly OffsetRange[]): string {
  return ranges.map(({ startOffset, endOffset }) => `${startOffset} to ${endOffset - 1}`).join(', ')
}

/** Describes the damage of a tiered partition, as phrases for the description of that partition. */
export function describeDamagedTier({
  damaged = [],
  lost = [],
}: { readonly [Kind in 'damaged' | 'lost']?: readonly OffsetRange[] | undefined } = {}): string[] {
  return [
    ...(lost.length > 0 ? [`offsets ${describeRanges(lost)} are lost from the object store`] : []),
    ...(damaged.length > 0
      ? [`offsets ${describeRanges(damaged)} are damaged in the object store, and being repaired`]
      : []),
  ]
}
