// A broker sends this request to the active controller before it restores a topic with a key index from a backup. The controller then locks
// out the releases that do not know the key index: a node of such a release can no longer be part of the cluster.
import { integer, struct } from '../../../base/schema.ts'
import { metadataOffsetSchema } from '../../../model/id-schemas.ts'
import { defineApi } from '../api.ts'

export const enableKeyIndex = defineApi({
  key: 215,
  name: 'enable-key-index',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Locks out the releases without the key index, before a restore of an indexed topic begins.',
  request: struct({ timeoutMs: integer(0, 300_000) }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: ['UNSUPPORTED_VERSION', 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})
