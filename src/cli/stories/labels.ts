// What the stories of `vltava demo` share: the ids of their nodes, and their records. Each record has a short label as its key, usually its
// number, so that a log can be printed as "1-70,81".

import { mayBeUnawaited } from '../../base/async/promises.ts'
import type { Receipt } from '../../client/common/records.ts'
import type { Producer } from '../../client/producer/producer.ts'
import type { ReadResult } from '../../client/session/one-shot-reader.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'

export const BROKERS: readonly NodeId[] = [1, 2, 3]
/** The controller is separate, so that a broker failure triggers no controller election. */
export const CONTROLLER: NodeId = 4
/** Only in a scenario with `hasStandby`. */
export const STANDBY: NodeId = 5

/** A read timeout long enough to outlast any stall on a busy machine. */
export const READ_TIMEOUT_MS = 60_000

export function numberedRecordKeys(first: number, last: number): readonly string[] {
  return Array.from({ length: last - first + 1 }, (_, i) => String(first + i))
}

/** Collapses consecutive numbers into ranges. Gaps, duplicates and reordering stay visible, so checks can compare the string. */
export function formatKeyRanges(keys: readonly string[]): string {
  const runs: { readonly first: string; last: string }[] = []
  for (const key of keys) {
    const run = runs.at(-1)
    if (run !== undefined && Number(key) === Number(run.last) + 1) run.last = key
    else runs.push({ first: key, last: key })
  }
  return runs.map(({ first, last }) => (first === last ? first : `${first}-${last}`)).join(',') || 'none'
}

export function recordKeyText({ key }: { readonly key: Uint8Array | null }): string {
  return Buffer.from(key ?? []).toString()
}

export function keyRangesOf({ records }: ReadResult): string {
  return formatKeyRanges(records.map(recordKeyText))
}

export function keyRangesOrErrorCode(read: Promise<ReadResult>): Promise<string> {
  return read.then(keyRangesOf, (error: unknown) => toVltavaError(error).code)
}

export interface PendingSends {
  readonly acknowledgedKeys: readonly string[]
  readonly done: Promise<readonly Receipt[]>
}

export function sendRecordsWithKeys(
  producer: Producer,
  topic: string,
  keys: readonly string[],
): PendingSends {
  const acknowledgedKeys: string[] = []
  const done = Promise.all(
    keys.map(async (key) => {
      const receipt = await producer.send({ topic, key, value: `record ${key}` })
      acknowledgedKeys.push(key)
      return receipt
    }),
  )
  return { acknowledgedKeys, done: mayBeUnawaited(done) }
}
