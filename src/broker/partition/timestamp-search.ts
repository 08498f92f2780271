// Finds records by time in a log whose older part may be in the object store. That part is searched first, and then the local disk.
//
// The local part begins at `firstReadableOffset`. An *erased* record is one of a key whose removal was requested; it stays stored for a
// while, but consumers must not get it. *Hidden* offsets carry no record for a consumer, as with markers and aborted records.

import { batchSizeOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import {
  firstMatchingRecord,
  type TimestampAndOffset,
} from '../../io/storage/partition-log/timestamp-lookup.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { RemoteSearch } from '../object-storage/reads/remote-reads.ts'
import { HIDDEN_READ_MAX_BYTES, HIDDEN_SCAN_MAX_BYTES, scanHiddenOffsets } from './hidden-offsets.ts'
import {
  type ConsumerBound,
  hasOnlyRemoteFrom,
  type Replica,
  readReplica,
  requireRemoteReads,
} from './replica-read.ts'

/** A search begins again if retention has overtaken it. */
export const SEARCH_ATTEMPTS_MAX = 3

type Search = RemoteSearch & { readonly timestampMs: number }

/** The first record at or after the time. It passes over erased records if the replica hides them. */
export async function findTimestamp(replica: Replica, search: Search): Promise<TimestampAndOffset | null> {
  let found = await findStoredTimestamp(replica, search)
  // The log's search also finds erased records. If the match is one, search again from the next unerased match, or from where one read of
  // unerased records has ended.
  while (found !== null && replica.hidesErasedFrom?.(found.offset) === true) {
    const startOffset = await firstUnerasedMatch(replica, search.timestampMs, found.offset).catch(
      overtakenIfDeleted(replica, found.offset),
    )
    if (startOffset === found.offset) break
    found =
      startOffset < search.endOffset ? await findStoredTimestamp(replica, { ...search, startOffset }) : null
  }
  return found
}

/** Reads once from the offset. Returns the offset of the first record at or after the time, or else that at which the read has ended. */
async function firstUnerasedMatch(
  replica: Replica,
  timestampMs: number,
  startOffset: Offset,
): Promise<Offset> {
  const { batches } = await replica.read({
    offset: startOffset,
    isolation: 'highWatermark',
    maxBytes: HIDDEN_READ_MAX_BYTES,
    atLeastOneBatch: true,
    waitsForStore: true,
  })
  const { cpu } = replica.log.context
  let endOffset = startOffset
  for (const part of batches)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at)) {
      endOffset = nextOffsetOf(part, at)
      const batch = part.subarray(at, at + batchSizeOf(part, at))
      const match = firstMatchingRecord(batch, { timestampMs, startOffset, endOffset }, cpu)
      if (match !== null) return match.offset
    }
  if (endOffset === startOffset) throw searchOvertakenError()
  return endOffset
}

function overtakenIfDeleted({ log }: Replica, offset: Offset): (thrown: unknown) => never {
  return (thrown) => {
    throw thrown instanceof VltavaError && log.logStartOffset > offset ? searchOvertakenError() : thrown
  }
}

/** The first stored record at or after the time, whether or not it is erased. */
async function findStoredTimestamp(replica: Replica, search: Search): Promise<TimestampAndOffset | null> {
  const { log } = replica
  for (let attempt = 0; attempt < SEARCH_ATTEMPTS_MAX; attempt++) {
    const { firstReadableOffset } = log
    const endOffset = Math.min(search.endOffset, firstReadableOffset)
    // The store is searched only if it has records that the local disk lacks, and only below the first local offset.
    const remote = hasOnlyRemoteFrom(log, 0)
      ? await requireRemoteReads(replica).findTimestamp(log, { ...search, endOffset })
      : null
    if (remote !== null) {
      if (remote.offset >= log.logStartOffset) return remote
      continue
    }
    if (log.hasGap)
      throw new VltavaError(
        'CORRUPT_MESSAGE',
        `This replica lacks records before offset ${firstReadableOffset} that are not in the object store either. Try again after its repair.`,
      )
    // Search again if the start of the local log moves meanwhile, because the records that left the disk were searched in neither place.
    const hasMoved = (): boolean =>
      log.remoteRange !== null && log.firstReadableOffset !== firstReadableOffset
    try {
      const local = await log.offsetForTimestamp(search)
      if (!hasMoved()) return local
    } catch (thrown) {
      if (!(thrown instanceof VltavaError) || !hasMoved()) throw thrown
    }
  }
  throw searchOvertakenError()
}

/**
 * Like `findTimestamp`, but passes over aborted records. A reader that began at one would next get records from before the time. The search
 * may go beyond the last stable offset, where the records of open transactions count.
 */
async function findCommittedTimestamp(replica: Replica, search: Search): Promise<TimestampAndOffset | null> {
  const { endOffset } = search
  const scan = {
    isolation: 'lastStableOffset',
    endOffset,
    maxBytes: HIDDEN_SCAN_MAX_BYTES,
    // This budget applies once the scan has met a visible record, and so ends the scan there.
    maxBytesWithRecord: 1,
    waitsForStore: true,
  } as const
  for (let startOffset = 0; startOffset < endOffset; ) {
    const found = await findTimestamp(replica, { ...search, startOffset })
    if (found === null) break
    // `runEndOffset` is where the hidden offsets that begin at the match end. It equals the match if that is visible.
    const { runEndOffset } = await scanHiddenOffsets(withoutOpenTransactions(replica), {
      ...scan,
      fromOffset: found.offset,
    }).catch(overtakenIfDeleted(replica, found.offset))
    if (runEndOffset === found.offset) return found
    startOffset = runEndOffset
  }
  return null
}

/** A view of the replica whose read_committed reads go up to the high watermark, and list the transactions that have aborted so far. */
function withoutOpenTransactions(replica: Replica): Replica {
  const view: Replica = {
    log: replica.log,
    remoteReads: replica.remoteReads,
    get bounds() {
      return { ...replica.bounds, lastStableOffset: replica.bounds.highWatermark }
    },
    get hasEnded() {
      return replica.hasEnded
    },
    get truncations() {
      return replica.truncations
    },
    read: (request) => readReplica(view, request),
  }
  return view
}

/** The search by time for readers with this bound. */
export function timestampSearchFor(bound: ConsumerBound): typeof findTimestamp {
  return bound === 'lastStableOffset' ? findCommittedTimestamp : findTimestamp
}

export function searchOvertakenError(): VltavaError {
  return new VltavaError('OFFSET_NOT_AVAILABLE', 'Records were deleted during the search; try again.')
}

/**
 * Finds the record with the largest timestamp. It is a binary search over time, because the largest timestamp of a segment may belong to a
 * deleted or uncommitted record, or to a transaction's marker.
 */
export async function findMaxTimestamp(
  replica: Replica,
  search: RemoteSearch,
): Promise<TimestampAndOffset | null> {
  const { log } = replica
  const endOffset = Math.min(search.endOffset, log.firstReadableOffset)
  // The search starts at the largest timestamp in the store, so that it opens only the object with that record.
  const remoteMaxMs = hasOnlyRemoteFrom(log, 0)
    ? await requireRemoteReads(replica).maxTimestamp(log, { ...search, endOffset })
    : -1
  let newest: TimestampAndOffset | null = null
  for (let lowMs = 0, highMs = Number.MAX_SAFE_INTEGER; lowMs <= highMs; ) {
    const triesRemoteMax = lowMs <= remoteMaxMs && remoteMaxMs <= highMs
    const timestampMs = triesRemoteMax ? remoteMaxMs : lowMs + Math.floor((highMs - lowMs) / 2)
    const found = await findTimestamp(replica, { ...search, timestampMs })
    if (found === null) highMs = timestampMs - 1
    else lowMs = Math.max(timestampMs, found.timestampMs) + 1
    newest = found ?? newest
  }
  return newest
}
