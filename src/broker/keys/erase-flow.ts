// Handles the `erase-keys` API: builds an erasure marker for each key, and passes the markers to `handleAppend`, which also serves the
// conditional appends by key (ADR 100). Before they are appended, `endTimers` ends the delayed records of those keys.
import { concatBytes } from '../../base/bytes.ts'
import { idHeaderOf } from '../../core/keys/index-batches.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { eraseKeys } from '../../formats/protocol/keys/erasure-apis.ts'
import { erasureMarker } from '../../formats/record/erasure-marker.ts'
import { RecordCursor } from '../../formats/record/record-cursor.ts'
import { handleAppend } from './append-flow.ts'
import type { ItemValidator } from './append-item.ts'
import { indexRequiredError, type KeyServices, requireKeyCount, requireKeyPartition } from './key-requests.ts'
import type { TimerErasure } from './timer-erasure.ts'

/** The fields of an append's item that expects nothing of the key's latest record. */
const UNCONDITIONAL = {
  isIdGenerated: true,
  condition: 'none',
  expectedOffset: 0,
  expectedEpoch: -1,
} as const

export async function handleErase(
  services: KeyServices & { readonly timerErasure: TimerErasure },
  request: RequestOf<typeof eraseKeys>,
): Promise<ResponseOf<typeof eraseKeys>> {
  const { clock, cpu } = services.environment
  requireKeyCount(request.partitions.reduce((sum, { items }) => sum + items.length, 0))
  const timestampMs = Math.max(0, Math.floor(clock.wallMs()))
  const batches: Uint8Array[] = []
  const partitions = request.partitions.map((target) => ({
    ...target,
    items: target.items.map(({ key, id, callNumber }) => {
      const batch = erasureMarker({ key, id, timestampMs, callNumber }, cpu)
      batches.push(batch)
      return { ...UNCONDITIONAL, key, batchBytes: batch.length }
    }),
  }))
  return await handleAppend(services, { ...request, partitions }, concatBytes(batches), (target) =>
    services.timerErasure.endTimers(target, validateMarker),
  )
}

/**
 * Checks that the topic has a key index (`keyPartition` is set only then), and that the key belongs in this partition. Returns the marker's
 * id, by which a repeated erasure is recognized.
 */
const validateMarker: ItemValidator = (services, role, { key }, batch) => {
  if (!role.limits.keyPartition) throw indexRequiredError(services, role, 'erase')
  requireKeyPartition(services, role, key!)
  const cursor = new RecordCursor(batch)
  cursor.next()
  return idHeaderOf(cursor)!
}
