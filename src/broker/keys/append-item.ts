// Validates one item of an append request, and builds its result. An item is one batch with an id, at most one key and at most one
// condition. A job that is delayed, or whose id can be reused, also has a send id: a random id that tells a retry from another send.
// A condition is, for example, the version that the key must have. The broker recognizes an item that the client has sent again by its
// id. `isIdGenerated` means that the client has made the id at random. `limits.keyPartition` is set if the topic has a key index.
import { idHeaderOf, sendIdHeaderOf } from '../../core/keys/index-batches.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { append } from '../../formats/protocol/keys/key-apis.ts'
import {
  baseOffsetOf,
  baseSequenceOf,
  compressionOf,
  leaderEpochOf,
  maxTimestampOf,
  nextOffsetOf,
  producerIdOf,
} from '../../formats/record/batch-format.ts'
import { validateBatch } from '../../formats/record/batch-validation.ts'
import { RecordCursor } from '../../formats/record/record-cursor.ts'
import { checkRecordRules } from '../../formats/record/record-rules.ts'
import { VltavaError } from '../../model/errors.ts'
import { ID_HEADER, ID_MAX_BYTES } from '../../model/keys.ts'
import { SEND_ID_HEADER, SEND_ID_MAX_BYTES } from '../../model/queues/jobs.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { hasKey } from './key-lookup.ts'
import { indexRequiredError, type KeyServices, requireKeyPartition, toLookupError } from './key-requests.ts'

export type ItemRequest = RequestOf<typeof append>['partitions'][number]['items'][number]
export type ItemResult = ResponseOf<typeof append>['partitions'][number]['items'][number]
export type ItemValidator = typeof validateItem

/**
 * Checks that the batch matches the request, and that the topic has a key index if the item needs one. Returns the item's id.
 * @throws VltavaError KEY_INDEX_REQUIRED, INVALID_RECORD, CORRUPT_MESSAGE, MESSAGE_TOO_LARGE
 */
export function validateItem(
  services: KeyServices,
  role: LeaderRole,
  request: ItemRequest,
  batch: Uint8Array,
): Uint8Array {
  const { key, condition, isIdGenerated } = request
  const { maxMessageBytes: maxBytes, cleanupCompacts, keyPartition } = role.limits
  // Without a key index, a topic takes only an item with a generated id whose condition is the end offset of the partition.
  if (!keyPartition && (condition !== 'end-offset' || !isIdGenerated)) {
    const feature = namesVersion(request)
      ? 'ifVersion'
      : isIdGenerated
        ? 'An append without ifEndOffset'
        : 'An id'
    throw indexRequiredError(services, role, feature)
  }
  if (key === null && namesVersion(request)) throw invalidItem('needs a key for a condition on its version')
  const sizeBytes = validateBatch(batch, 0, { cpu: services.environment.cpu, maxBytes, origin: 'producer' })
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
  if (key !== null || !isIdGenerated) requireKeyPartition(services, role, key ?? id)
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

export function namesVersion({ condition }: ItemRequest): boolean {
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
