import { metadataOffsetSchema } from '../../model/id-schemas.ts'
import { integer, struct } from '../../schema/schema.ts'
import { defineApi } from '../api.ts'

export const enableShareGroups = defineApi({
  key: 153,
  name: 'enable-share-groups',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Locks out the releases that do not know share groups, before the first one is stored. All nodes must support them.',
  request: struct({ timeoutMs: integer(0, 300_000) }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: ['UNSUPPORTED_VERSION', 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})
