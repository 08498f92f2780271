// Packs opaque values, such as the entries of a metadata snapshot, into record batches, and unpacks them with validation.
import { assert } from '../../base/assert.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { BatchBuilder } from './batch-builder.ts'
import { baseOffsetOf, compressionOf, lastOffsetDeltaOf, leaderEpochOf } from './batch-format.ts'
import { forEachBatch, readRecords } from './batch-reader.ts'
import { validateBatch } from './batch-validation.ts'

/** The size limit of a batch, unless a single value is larger. */
const PACKED_BATCH_MAX_BYTES = 256 * 1024

interface PackValuesOptions {
  readonly cpu: ChecksumsAndCodecs
  readonly leaderEpoch: LeaderEpoch
  readonly timestampMs: number
}

/** Yields batches from offset 0 on, with one keyless record per value. Each value must be smaller than 8 MiB. */
export function* packValues(values: Iterable<Uint8Array>, options: PackValuesOptions): Generator<Uint8Array> {
  const { cpu, leaderEpoch, timestampMs } = options
  const newBuilder = (): BatchBuilder =>
    new BatchBuilder({
      cpu,
      maxBytes: PACKED_BATCH_MAX_BYTES,
      singleRecordMaxBytes: BATCH_ABSOLUTE_MAX_BYTES,
    })
  let builder = newBuilder()
  let baseOffset = 0
  for (const value of values) {
    const record = { key: null, value, timestampMs }
    if (builder.tryAppend(record)) continue
    const { recordsCount } = builder
    yield builder.build({ baseOffset, leaderEpoch })
    baseOffset += recordsCount
    builder = newBuilder()
    assert(builder.tryAppend(record), `a value of ${value.length} bytes fits into no batch`)
  }
  if (builder.recordsCount > 0) yield builder.build({ baseOffset, leaderEpoch })
}

/** Reverses `packValues`, yielding views into `bytes`. Any other batch throws CORRUPT_MESSAGE or INVALID_RECORD. */
export function* unpackValues(
  bytes: Uint8Array,
  options: { readonly cpu: ChecksumsAndCodecs; readonly leaderEpoch: LeaderEpoch },
): Generator<Uint8Array> {
  const { cpu, leaderEpoch } = options
  const positions: { readonly position: number; readonly sizeBytes: number }[] = []
  forEachBatch(bytes, (position, sizeBytes) => positions.push({ position, sizeBytes }))
  let nextOffset = 0
  for (const { position, sizeBytes } of positions) {
    validateBatch(bytes, position, { cpu, maxBytes: BATCH_ABSOLUTE_MAX_BYTES, origin: 'log' })
    requireValid(
      baseOffsetOf(bytes, position) === nextOffset,
      `${position} does not follow offset ${nextOffset}`,
    )
    requireValid(leaderEpochOf(bytes, position) === leaderEpoch, `${position} is not of epoch ${leaderEpoch}`)
    requireValid(compressionOf(bytes, position) === 'none', `${position} is compressed`)
    nextOffset += lastOffsetDeltaOf(bytes, position) + 1
    for (const { value } of readRecords(bytes.subarray(position, position + sizeBytes), { cpu })) {
      requireValid(value !== null, `${position} has a record without a value`)
      yield value
    }
  }
}

function requireValid(isValid: boolean, problem: string): asserts isValid {
  if (!isValid) throw new VltavaError('CORRUPT_MESSAGE', `The batch at position ${problem}.`)
}
