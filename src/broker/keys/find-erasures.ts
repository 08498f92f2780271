// Handles the `find-erasures` API, which tells whether keys or single records of this partition have been erased. Its callers hold copies
// of those records, such as dead letters, and act on the response for good: they deliver a copy, or remove it. So the response covers every
// acknowledged erasure, and none that could still be truncated.
//
// A *marker* here is an erasure marker: the tombstone that an erasure appends, and that erases all earlier records of its key. The response
// has the offset of each requested key's latest marker, and says for each requested record whether it is erased.

import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { equalBytes } from '../../base/bytes.ts'
import { fromWireError, type RequestOf, type ResponseOf } from '../../formats/protocol/api.ts'
import type { findErasures } from '../../formats/protocol/erasure.ts'
import { readErasureMarker } from '../../io/storage/keys/indexed-records.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import {
  INDEX_WAIT_MAX_MS,
  indexRequiredError,
  type KeyContext,
  LOOKUPS_IN_FLIGHT_MAX,
  logChangedError,
  toLookupError,
} from './key-context.ts'
import type { KeyLookup } from './key-lookup.ts'

type Request = RequestOf<typeof findErasures>
type RequestedRecord = Request['records'][number]
type Response = ResponseOf<typeof findErasures>

/** Confirms that this broker still leads the partition, because a deposed leader could lack a marker, and then searches the key index. */
export async function handleFindErasures(context: KeyContext, request: Request): Promise<Response> {
  const { registry, leadership } = context
  const hosted = registry.require(registry.keyOf(request.topicId, request.partition))
  const role = hosted.requireLeader()
  role.checkEpoch(request.currentLeaderEpoch)
  if (hosted.keyIndex === null) throw indexRequiredError(context, request, 'An erasure')
  await leadership.confirm(role)
  const response = await findMarkers(context, role, hosted.keyIndex, request).catch((thrown: unknown) => {
    throw fromWireError(toLookupError(thrown))
  })
  if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
  return response
}

/**
 * Looks up the markers of the keys, and decides for each record whether it is erased:
 * - A record whose key is given is erased if that key has a marker after it. `isErased` explains the case of an earlier marker.
 * - For any other record, the key is read from the log. If the log has a gap at that offset, `isGapOfErasure` decides.
 *
 * `readOffset` returns a number if the offset has no record. `latestErasure(null, ...)` finds the latest marker of any key. The call throws
 * a retriable error if the marker of a key is not committed yet, or if the index has withdrawn entries meanwhile, which changes its
 * `revision`.
 */
async function findMarkers(
  { indexes, environment, lookup }: KeyContext,
  role: LeaderRole,
  index: KeyIndex,
  { keys, records }: Request,
): Promise<Response> {
  const { log } = role
  // Wait until the index covers every marker. No record from `unerasedFrom` on is erased, so the index need not reach the log end.
  const endOffset = Math.min(index.unerasedFrom + 1, log.logEndOffset)
  const deadlineMs = environment.clock.monotonicMs() + INDEX_WAIT_MAX_MS
  while (index.coveredBelow < endOffset) await indexes.whenAdvanced(index, deadlineMs)
  const { revision } = index
  const startOffset = log.logStartOffset
  const committed = { startOffset, endOffset: Math.min(endOffset, role.highWatermark) }
  const latestMarker = await index.latestErasure(null, committed)
  const markerOf = async (key: Uint8Array): Promise<Offset | null> => {
    const marker = await index.latestErasure(key, { startOffset, endOffset })
    if (marker === null || marker < role.highWatermark) return marker
    throw new VltavaError('KEY_INDEX_LOADING', 'The erasure of one of the keys awaits its commit; try again.')
  }
  const isErased = async ({ offset, timestampMs, key: known }: RequestedRecord): Promise<boolean> => {
    if (known !== null) {
      const marker = await markerOf(known)
      if (marker === null || marker > offset) return marker !== null
      // The offset is after the marker. The record counts as erased only if it is not newer than the marker and this log never had it, as
      // when it is from an earlier topic of this name. A restore or an unclean election can also lose a record that followed the marker,
      // and its dead letter must stay.
      if (timestampMs > (await readErasureMarker(index, marker)).timestampMs) return false
      return await isOfAnotherLog(lookup, role, { offset, timestampMs, key: known })
    }
    if (offset < startOffset || offset >= endOffset) return false
    const read = await lookup.readOffset(role, offset, false)
    if (typeof read === 'number') return isGapOfErasure(role, offset, latestMarker)
    const key = read.cursor.timestampMs === timestampMs ? read.cursor.key() : null
    return key !== null && ((await markerOf(key)) ?? -1) > offset
  }
  const markers = new Array<Offset | null>(keys.length).fill(null)
  const areErased = new Array<boolean>(records.length).fill(false)
  if ((await index.latestErasure(null, { startOffset, endOffset })) !== null) {
    await forEachConcurrently([...keys.keys()], LOOKUPS_IN_FLIGHT_MAX, async (i) => {
      markers[i] = await markerOf(keys[i]!)
    })
    for (const [i, record] of records.entries()) areErased[i] = await isErased(record)
  }
  if (revision !== index.revision) throw logChangedError()
  const isDeleted = index.deletedErasure >= 0 && index.deletedErasure < log.logStartOffset
  return { latestMarker, markers, areErased, deletedMarker: isDeleted ? index.deletedErasure : undefined }
}

/**
 * Whether this log has never had the record: the offset is beyond its end, or has a record with another key or timestamp. A gap at the
 * offset (`read` is a number) proves nothing, because compaction may have removed the record.
 */
async function isOfAnotherLog(
  lookup: KeyLookup,
  role: LeaderRole,
  { offset, timestampMs, key }: RequestedRecord & { readonly key: Uint8Array },
): Promise<boolean> {
  if (offset >= role.log.logEndOffset) return true
  const read = await lookup.readOffset(role, offset, false)
  if (typeof read === 'number') return false
  const stored = read.cursor.key()
  return read.cursor.timestampMs !== timestampMs || stored === null || !equalBytes(stored, key)
}

/**
 * Whether an erasure has removed the missing record at the offset. Compaction leaves the same gap. So the gap counts as an erasure only if
 * it precedes a marker, and lies in a part of the log that was never compacted.
 */
function isGapOfErasure(
  { log: { compaction } }: LeaderRole,
  offset: Offset,
  latestMarker: Offset | null,
): boolean {
  return !compaction.isEnabled && offset >= compaction.level.cleanedBelow && offset < (latestMarker ?? -1)
}
