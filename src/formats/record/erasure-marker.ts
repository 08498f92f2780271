// An erasure marker is the batch that a leader appends to erase a key. It makes every replica remove the key's earlier records (ADR 100).
// The batch has one tombstone, and Kafka's attribute "delete horizon". No release has accepted that attribute from a producer or set it for
// another purpose, so neither an old record nor a copied one can be mistaken for a marker.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { ERASED_HEADER, ID_HEADER } from '../../model/keys.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { BatchBuilder, recordSizeBytes } from './batch-builder.ts'
import {
  attributesOf,
  DELETE_HORIZON_BIT,
  HEADER_BYTES,
  hasDeleteHorizon,
  updateCrc,
  writeAttributes,
} from './batch-format.ts'

export function isErasureMarker(bytes: Uint8Array, position: number): boolean {
  return hasDeleteHorizon(bytes, position)
}

export function erasureMarker(
  {
    key,
    id,
    timestampMs,
    callNumber = -1,
  }: {
    readonly key: Uint8Array
    readonly id: Uint8Array
    readonly timestampMs: number
    readonly callNumber?: number | undefined
  },
  cpu: ChecksumsAndCodecs,
): Uint8Array {
  const headers = [
    { key: ID_HEADER, value: id },
    { key: ERASED_HEADER, value: cpu.encodeUtf8('true') },
  ]
  const record = { key, value: null, headers, timestampMs }
  const expectedBytes = HEADER_BYTES + recordSizeBytes(record)
  const builder = new BatchBuilder({ cpu, maxBytes: BATCH_ABSOLUTE_MAX_BYTES, expectedBytes })
  builder.tryAppend(record)
  const batch = builder.build({ baseSequence: callNumber })
  writeAttributes(batch, 0, attributesOf(batch, 0) | DELETE_HORIZON_BIT)
  return updateCrc(batch, cpu)
}
