// The requests about missing and corrupt objects in the object store (docs/adr/0069-damage-is-recorded-and-repaired.md). A broker sends
// `report-damage` to the active controller, which records the damage in the metadata. One broker checks all objects in the background, in
// repeated passes. An admin client sends `check-store` to any broker to see the state of that check, or to start a pass.

import { boolean, struct } from '../../../base/schema.ts'
import { metadataOffsetSchema } from '../../../model/id-schemas.ts'
import { damageReportSchema, storeCheckSchema } from '../../../model/object-storage/store-check.ts'
import { defineApi } from '../api.ts'

export const reportDamage = defineApi({
  key: 171,
  name: 'report-damage',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Records what a broker has found out about objects in the store. A report that adds nothing does nothing.',
  request: struct({
    /** What the broker has found or done. */
    report: damageReportSchema,
  }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: ['NOT_CONTROLLER', 'UNSUPPORTED_VERSION'],
})

export const checkStore = defineApi({
  key: 172,
  name: 'check-store',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Reports on the background check of all objects, and can call for a new pass.',
  request: struct({
    /** Whether to call for a pass. It has ended once the last pass has at least the returned `requestedAt` as its offset. */
    start: boolean(),
  }),
  response: struct({
    /** From the committed metadata. */
    check: storeCheckSchema,
  }),
  errors: ['INVALID_CONFIG', 'REMOTE_STORAGE_UNAVAILABLE', 'REQUEST_TIMED_OUT', 'UNSUPPORTED_VERSION'],
})

export const DAMAGE_APIS = [reportDamage, checkStore] as const
