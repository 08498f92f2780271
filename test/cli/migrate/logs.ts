// Logs in memory for the comparisons, and a model of what MirrorMaker, retention and compaction do to them.
import type { Random } from '../../../src/base/random.ts'
import type { LogReader, PartitionPair, RecordDigest } from '../../../src/cli/migrate/comparison.ts'
import { digestBatch } from '../../../src/cli/migrate/record-digests.ts'

export interface TestLog extends LogReader {
  readonly records: readonly RecordDigest[]
  readCount: number
}

/** `key=value@timestamp`; a missing value is a tombstone, and the timestamp defaults to 0. */
export function record(text: string, offset = 0): RecordDigest {
  const [, key, value, timestamp = '0'] = /^(\w+)(?:=(\w*))?(?:@(\d+))?$/.exec(text)!
  const view = {
    offset,
    timestampMs: Number(timestamp),
    key: Buffer.from(key!),
    value: value === undefined ? null : Buffer.from(value),
    headers: [],
  }
  const batch = { records: [view], nextOffset: offset + 1, sizeBytes: 10 }
  return digestBatch(batch, { isCompacted: true, includesTimestamp: true })[0]!
}

export function logOf(
  all: readonly RecordDigest[],
  startOffset = 0,
  endOffset = (all.at(-1)?.offset ?? startOffset - 1) + 1,
): TestLog {
  const records = all.filter(({ offset }) => offset >= startOffset && offset < endOffset)
  const log: TestLog = {
    records,
    startOffset,
    endOffset,
    readCount: 0,
    async *read(from) {
      yield []
      for (const one of records.filter(({ offset }) => offset >= from)) {
        log.readCount++
        yield await Promise.resolve([one])
      }
    },
  }
  return log
}

/** Such as `3: a b - c`, which starts at offset 3 and has no record at the offset of the dash. */
export function parseLog(text: string): TestLog {
  const [, start = '0', rest] = /^(?:(\d+):)?(.*)$/.exec(text)!
  const words = rest!.split(' ').filter((word) => word !== '')
  const records = words.flatMap((word, i) => (word === '-' ? [] : [record(word, Number(start) + i)]))
  return logOf(records, Number(start), Number(start) + words.length)
}

export function pairOf(
  source: LogReader,
  target: LogReader,
  more: Partial<PartitionPair> = {},
): PartitionPair {
  return {
    source,
    target,
    retention: { expiredBeforeMs: -Infinity, bytes: Infinity },
    committedOffsets: [],
    ...more,
  }
}

export function below(random: Random, limit: number): number {
  return random.u32() % limit
}

/** Distinct records with ascending timestamps, and gaps in their offsets as transaction markers leave them. */
export function randomRecords(random: Random, keys: number): RecordDigest[] {
  let offset = 0
  return Array.from({ length: 2 + below(random, 40) }, (_, i) => {
    offset += below(random, 4) === 0 ? 2 : 1
    return record(`k${below(random, keys)}${below(random, 8) === 0 ? '' : `=${i}`}@${i}`, offset - 1)
  })
}

/** The copy of a MirrorMaker that sometimes restarts from an earlier record. */
export function mirrored(random: Random, source: readonly RecordDigest[], restartsMax = 3): RecordDigest[] {
  const copy: RecordDigest[] = []
  for (let i = 0, restarts = restartsMax; i < source.length; i++) {
    copy.push(source[i]!)
    if (below(random, 12) === 0 && restarts-- > 0) i -= 1 + below(random, i + 1)
  }
  return renumbered(copy)
}

export function renumbered(records: readonly RecordDigest[]): RecordDigest[] {
  return records.map((one, offset) => ({ ...one, offset }))
}

/** Removes the superseded records below an offset. */
export function compacted(records: readonly RecordDigest[], before: number): RecordDigest[] {
  return records.filter(
    (one) => one.offset >= before || records.findLast(({ keyDigest }) => keyDigest === one.keyDigest) === one,
  )
}

export function isSubsequence(part: readonly RecordDigest[], whole: readonly RecordDigest[]): boolean {
  return (
    whole.reduce((found, { digest }) => found + Number(part[found]?.digest === digest), 0) === part.length
  )
}
