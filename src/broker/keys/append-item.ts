// Validates one item of an append request, searches the key index for it, and builds its result. An *item* is one batch with an id, at most
// one key and at most one condition, such as the *version* that the key must have: the position after its latest record. The broker
// recognizes a repeated item by its id. `isIdGenerated` means that the client has made the id at random.
//
// A job (a record for a queue) that is delayed, or whose id can be reused, also has a *send id*: a random id that tells a retry from
// another send.

import { idHeaderOf, sendIdHeaderOf } from '../../core/keys/index-batches.ts'
import { ANY_ERASURE, type KeyEntry, type KeyHash, sliceOf } from '../../core/keys/key-entry.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { append } from '../../formats/protocol/keys.ts'
import {
  baseOffsetOf,
  baseSequenceOf,
  compressionOf,
  isErasureMarker,
  leaderEpochOf,
  maxTimestampOf,
  nextOffsetOf,
  producerIdOf,
} from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import { checkRecordRules, validateBatch } from '../../formats/record/batch-validation.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { ID_HEADER, ID_MAX_BYTES } from '../../model/keys.ts'
import type { OffsetRange } from '../../model/object-storage/offset-ranges.ts'
import { SEND_ID_HEADER, SEND_ID_MAX_BYTES } from '../../model/queues/jobs.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { indexRequiredError, type KeyContext, requireKeyPartition, toLookupError } from './key-context.ts'
import {
  hasKey,
  type IndexedReplica,
  isTombstone,
  isTransactional,
  type KeyLookup,
  type LatestEntry,
  rangeOf,
} from './key-lookup.ts'

export type ItemRequest = RequestOf<typeof append>['partitions'][number]['items'][number]
export type ItemResult = ResponseOf<typeof append>['partitions'][number]['items'][number]
export type ItemValidator = typeof validateItem

/**
 * Checks that the batch matches the request, and that the topic has a key index if the item needs one. Returns the item's id.
 * @throws VltavaError KEY_INDEX_REQUIRED, INVALID_RECORD, CORRUPT_MESSAGE, MESSAGE_TOO_LARGE
 */
export function validateItem(
  context: KeyContext,
  role: LeaderRole,
  request: ItemRequest,
  batch: Uint8Array,
): Uint8Array {
  const { key, condition, isIdGenerated } = request
  const { maxMessageBytes: maxBytes, cleanupCompacts, keyPartition } = role.limits
  // Without a key index (`keyPartition`), a topic takes only an item with a generated id whose condition is the log's end offset.
  if (!keyPartition && (condition !== 'end-offset' || !isIdGenerated)) {
    const feature = namesVersion(request)
      ? 'ifVersion'
      : isIdGenerated
        ? 'An append without ifEndOffset'
        : 'An id'
    throw indexRequiredError(context, role, feature)
  }
  if (key === null && namesVersion(request)) throw invalidItem('needs a key for a condition on its version')
  const sizeBytes = validateBatch(batch, 0, { cpu: context.environment.cpu, maxBytes, origin: 'producer' })
  if (sizeBytes !== batch.length || compressionOf(batch, 0) !== 'none' || producerIdOf(batch, 0) >= 0)
    throw invalidItem('must be one uncompressed batch without a producer id')
  const cursor = new RecordCursor(batch)
  const id = cursor.next() ? idHeaderOf(cursor) : null
  if (id === null || id.length === 0 || id.length > ID_MAX_BYTES)
    throw invalidItem(`needs 1 to ${ID_MAX_BYTES} bytes in the header ${ID_HEADER} of its first record`)
  // Every record must have the key that the request names. A login token that is limited to single keys is checked only against that key.
  do if (!hasKey(cursor, key)) throw invalidItem('has a record with another key than the one that it names')
  while (cursor.next())
  if (key === null && cleanupCompacts) checkRecordRules(new RecordCursor(batch), { needsKeys: true })
  if (key !== null || !isIdGenerated) requireKeyPartition(context, role, key ?? id)
  return id
}

/**
 * Returns the send id of a job that needs one, and null for any other item. A job needs one in three cases:
 * - `delay`: the job is first stored as a timer.
 * - `freeBelow`: the job comes from such a timer, and records with its id below that offset do not count as duplicates.
 * - `isUntilFinished`: its id can be used again once every queue has finished the job.
 * @throws VltavaError INVALID_RECORD
 */
export function validateJob(
  { job, condition, isIdGenerated }: ItemRequest,
  batch: Uint8Array,
): Uint8Array | null {
  if (job === undefined) return null
  if (condition !== 'none' || isIdGenerated)
    throw invalidItem("that is a job needs a caller's id and no condition")
  if (!job.isUntilFinished && job.delay === null && job.freeBelow === null) return null
  const cursor = new RecordCursor(batch)
  const sendId = cursor.recordsCount === 1 && cursor.next() ? sendIdHeaderOf(cursor) : null
  if (sendId !== null && sendId.length <= SEND_ID_MAX_BYTES) return sendId
  throw invalidItem(
    `that is a job needs one record, with up to ${SEND_ID_MAX_BYTES} bytes in the header ${SEND_ID_HEADER}`,
  )
}

function namesVersion({ condition }: ItemRequest): boolean {
  return condition === 'version' || condition === 'absent'
}

export function batchResult(outcome: 'stored' | 'duplicate', batches: Uint8Array, at: number): ItemResult {
  return {
    error: null,
    outcome,
    baseOffset: baseOffsetOf(batches, at),
    nextOffset: nextOffsetOf(batches, at),
    leaderEpoch: leaderEpochOf(batches, at),
    timestampMs: maxTimestampOf(batches, at),
    isFinal: false,
    // The client puts a random *call number* into the base sequence. By the original's number, it recognizes its own earlier attempt.
    callNumber: outcome === 'duplicate' ? Math.max(-1, baseSequenceOf(batches, at)) : undefined,
  }
}

export function blankResult(outcome: ItemResult['outcome']): ItemResult {
  return {
    error: null,
    outcome,
    baseOffset: 0,
    nextOffset: 0,
    leaderEpoch: -1,
    timestampMs: -1,
    isFinal: false,
  }
}

export function errorResult(outcome: 'refused' | 'unknown', thrown: unknown): ItemResult {
  return { ...blankResult(outcome), error: toLookupError(thrown) }
}

function invalidItem(problem: string): VltavaError {
  return new VltavaError('INVALID_RECORD', `An item ${problem}.`)
}

interface SearchedItem {
  readonly request: ItemRequest
  readonly batch: Uint8Array
  readonly id: Uint8Array
  readonly sendId: Uint8Array | null
}

/**
 * Searches the key index for what decides one item of an append. A condition on the key's version needs the latest record of the key.
 * Deduplication needs the *original*, which is an earlier record with the same id.
 *
 * `advance` does most of the search, which needs files. `finish` covers the records that arrived meanwhile, from the index's tail in
 * memory. It is synchronous, so that nothing comes between it and the append (KEY-02).
 */
export class ItemSearch {
  /** The latest record of the key, which may be a tombstone. It is searched only for a condition on the version. */
  latest: LatestEntry | null = null
  /** The latest record with the id. An erasure and a write are never repeats of each other, so each finds only its own kind. */
  original: KeyEntry | null = null
  /** The record that an earlier attempt of this very send has stored. It has the same id and the same random send id. */
  own: KeyEntry | null = null
  /** A hash of the key, or of the id if there is no key. Items that can affect each other have the same scope. */
  readonly scope: number
  readonly #source: IndexedReplica
  readonly #request: ItemRequest
  /** null unless the item has a condition on its key's version. */
  readonly #keyHash: KeyHash | null
  /** null unless the item is an erasure marker, the tombstone that erases the earlier records of its key. */
  readonly #erasedKeyHash: KeyHash | null
  readonly #idHash: KeyHash
  readonly #sendId: Uint8Array | null
  #searchedBelow: Offset = 0
  #revision: number

  constructor(source: IndexedReplica, { request, batch, id, sendId }: SearchedItem) {
    const { hasher, revision } = source.index
    const keyHash = request.key && hasher.ofKey(sliceOf(request.key))
    this.#source = source
    this.#request = request
    this.#sendId = sendId
    this.#keyHash = namesVersion(request) ? keyHash : null
    this.#erasedKeyHash = isErasureMarker(batch, 0) ? keyHash : null
    this.#idHash = hasher.ofId(keyHash, sliceOf(id))
    this.#revision = revision
    this.scope = (keyHash ?? this.#idHash).high
  }

  get searchedBelow(): Offset {
    return this.#searchedBelow
  }

  /** Searches up to the end of the index. A repeated call searches only what is new, so a busy partition cannot starve it. */
  async advance(lookup: KeyLookup): Promise<void> {
    const source = this.#source
    const { index } = source
    if (this.#revision !== index.revision) {
      this.#revision = index.revision
      this.#searchedBelow = 0
      this.latest = null
      this.original = null
      this.own = null
    }
    const range = { startOffset: this.#searchedBelow, endOffset: index.tail.endOffset }
    if (this.#keyHash !== null)
      this.latest = (await lookup.latestEntry(source, this.#keyHash, range)) ?? this.latest
    if (this.#mayHaveOriginal()) this.original = (await this.#findOriginal(lookup, range)) ?? this.original
    const sendHash = this.#sendHash()
    if (sendHash !== null) this.own ??= await lookup.latestEntry(source, sendHash, range)
    this.#searchedBelow = range.endOffset
  }

  /**
   * Completes the search from the tail. Returns false if the caller must `advance` first: the index is behind the log or has withdrawn
   * entries (a new `revision`), the tail does not reach back to where the search ended, or its newest record with the id is of the
   * other kind (erasure or write).
   */
  finish(): boolean {
    const { tail, log, revision, isCurrent } = this.#source.index
    if (!isCurrent || revision !== this.#revision || tail.startOffset > this.#searchedBelow) return false
    const range = { startOffset: this.#searchedBelow, endOffset: tail.endOffset }
    const withId = tail.latest(this.#idHash, range)
    if (withId !== null) {
      // The index also lists every erasure marker under the fixed hash ANY_ERASURE, which tells a marker from a plain tombstone.
      const isMarker = isTombstone(withId) && tail.latest(ANY_ERASURE, rangeOf(withId)) !== null
      // The newest record with the id is an erasure marker and the item is a write, or the reverse. The original may lie before it.
      if (isMarker !== (this.#erasedKeyHash !== null)) return false
      this.original = withId
    }
    const newer = this.#keyHash && tail.latest(this.#keyHash, range)
    if (newer !== null) this.latest = { ...newer, isUnstable: isTransactional(newer) }
    const sendHash = this.#sendHash()
    if (sendHash !== null) this.own ??= tail.latest(sendHash, range)
    this.#searchedBelow = range.endOffset
    if (this.latest !== null && this.latest.offset < log.logStartOffset) this.latest = null
    if (this.original !== null && this.original.offset < log.logStartOffset) this.original = null
    return true
  }

  #findOriginal(lookup: KeyLookup, range: OffsetRange): Promise<KeyEntry | null> {
    const keyHash = this.#erasedKeyHash
    return keyHash === null
      ? lookup.latestWrite(this.#source, this.#idHash, range)
      : lookup.latestErasure(this.#source, { keyHash, idHash: this.#idHash }, range)
  }

  /** The hash under which the index lists an earlier attempt of this send; null without an original or without a send id. */
  #sendHash(): KeyHash | null {
    return (
      this.original && this.#sendId && this.#source.index.hasher.ofId(this.#idHash, sliceOf(this.#sendId))
    )
  }

  /**
   * Whether the search for an original is needed. If the item has a condition on its key's version, `latest` can rule an original out:
   * - An original has the item's key, so there is none if the key has no record.
   * - With a generated id, the original can only be an earlier attempt of this append, which would have changed the key's version. So there
   *   is none if the key still has the expected version, whose `expectedOffset` is the offset after its record.
   */
  #mayHaveOriginal(): boolean {
    const { condition, expectedOffset, isIdGenerated } = this.#request
    if (this.#keyHash === null) return true
    if (this.latest === null) return false
    return !(isIdGenerated && condition === 'version' && this.latest.offset + 1 === expectedOffset)
  }
}
