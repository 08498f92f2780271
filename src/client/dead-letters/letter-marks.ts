// A replay stores its progress through a dead-letter topic as committed offsets: the letters before such an offset are done. But an
// operator can replay or skip a single letter while an earlier one of the same source topic and group is still pending, and no offset can
// express that. Such a letter gets a *mark*.
//
// The marks of a partition are stored in the metadata of the topic's committed offset, each as the distance from the previous mark:
// "done:17@2,1,5" marks the offsets 17, 18 and 23 of leader epoch 2.
import type { LeaderEpoch, Offset } from '../../model/ids.ts'

/** With the epoch, a mark does not hide another letter that gets the same offset after the log has lost records. */
export type LetterMarks = ReadonlyMap<Offset, LeaderEpoch>

const PREFIX = 'done:'

export function encodeMarks(marks: LetterMarks): string | undefined {
  const sorted = [...marks].sort(([a], [b]) => a - b)
  const entries = sorted.map(([offset, epoch], i) => {
    const [previousOffset = 0, previousEpoch] = sorted[i - 1] ?? []
    return `${offset - previousOffset}${epoch === previousEpoch ? '' : `@${epoch}`}`
  })
  return entries.length === 0 ? undefined : PREFIX + entries.join(',')
}

/** Other metadata, as from a Kafka tool that has reset the group, marks nothing. */
export function decodeMarks(metadata: string | undefined): LetterMarks {
  const marks = new Map<Offset, LeaderEpoch>()
  if (!metadata?.startsWith(PREFIX)) return marks
  let [offset, epoch] = [0, -1]
  for (const entry of metadata.slice(PREFIX.length).split(',')) {
    const match = /^(\d+)(?:@(-?\d+))?$/.exec(entry)
    if (match === null) return new Map()
    offset += Number(match[1])
    epoch = Number(match[2] ?? epoch)
    marks.set(offset, epoch)
  }
  return marks
}

/** The offset after the last mark; 0 if there is none. */
export function marksEndOffset(marks: LetterMarks): Offset {
  return Math.max(-1, ...marks.keys()) + 1
}

export function countUnmarked(marks: LetterMarks, from: Offset, to: Offset): number {
  return Math.max(0, to - from) - [...marks.keys()].filter((offset) => offset >= from && offset < to).length
}
