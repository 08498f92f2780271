// Sets of lines or offsets, written as `7,19-21,5001-`.
import { countWhile } from '../../base/collections.ts'

/** Sorted, disjoint and inclusive. The last one may end at Infinity. */
export type Ranges = readonly (readonly [first: number, last: number])[]

/** Returns null if the text is no such list. */
export function parseRanges(text: string): Ranges | null {
  const ranges = text.split(',').map((part): [number, number] => {
    const [, first, dash, last] = /^\s*(\d{1,15})(?:(-)(\d{1,15})?)?\s*$/.exec(part) ?? []
    return [Number(first), Number(dash === undefined ? first : (last ?? 'Infinity'))]
  })
  return ranges.every(([first, last]) => first <= last) ? merged(ranges) : null
}

export function formatRanges(ranges: Ranges): string {
  return ranges
    .map(([first, last]) => (first === last ? `${first}` : `${first}-${Number.isFinite(last) ? last : ''}`))
    .join(',')
}

export function merged(ranges: Ranges): Ranges {
  const result: [number, number][] = []
  for (const [first, last] of ranges.toSorted(([a], [b]) => a - b)) {
    const previous = result.at(-1)
    if (previous !== undefined && first <= previous[1] + 1) previous[1] = Math.max(previous[1], last)
    else result.push([first, last])
  }
  return result
}

export function rangesAfter(ranges: Ranges, number: number): Ranges {
  return ranges
    .filter(([, last]) => last > number)
    .map(([first, last]) => [Math.max(first, number + 1), last])
}

export function without(ranges: Ranges, removed: Ranges): Ranges {
  // The gaps are all numbers outside `removed`: for 3-5, they are 0-2 and 6-. The result is the overlap of `ranges` with them.
  const gaps: Ranges = [...removed, [Infinity] as const].map(([first], i) => [
    (removed[i - 1]?.[1] ?? -1) + 1,
    first - 1,
  ])
  return ranges.flatMap(([first, last]) =>
    gaps
      .slice(
        countWhile(gaps.length, (i) => gaps[i]![1] < first),
        countWhile(gaps.length, (i) => gaps[i]![0] <= last),
      )
      .map(([from, to]) => [Math.max(first, from), Math.min(last, to)] as const)
      .filter(([from, to]) => from <= to && from < Infinity),
  )
}

export function includes(ranges: Ranges, number: number): boolean {
  return (ranges[countWhile(ranges.length, (i) => ranges[i]![1] < number)]?.[0] ?? Infinity) <= number
}
