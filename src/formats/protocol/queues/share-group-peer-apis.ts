// The requests between nodes that concern a queue (a share group) as a whole. An older release would skip or misread the records that a
// newer feature stores. So before a broker stores the first one, it sends an `enable-` request to the active controller, which locks those
// releases out of the cluster. `list-share-topics` goes from any broker to the group's coordinator.

import { integer, struct } from '../../../base/schema.ts'
import { metadataOffsetSchema } from '../../../model/id-schemas.ts'
import { defineApi } from '../api.ts'
import { COORDINATOR_ERRORS, groupIdSchema, topicNamesSchema } from '../groups/group-schemas.ts'

export const enableShareGroups = defineApi({
  key: 153,
  name: 'enable-share-groups',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Locks out the releases that do not know share groups, before the first one is stored. All nodes must support them.',
  request: struct({ timeoutMs: integer(0, 300_000) }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: ['UNSUPPORTED_VERSION', 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})

export const enableJobControls = defineApi({
  key: 156,
  name: 'enable-job-controls',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Locks out the releases that know neither schedules nor the order and limits of queues, before the first is stored.',
  request: struct({ timeoutMs: integer(0, 300_000) }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: ['UNSUPPORTED_VERSION', 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})

export const listShareTopics = defineApi({
  key: 154,
  name: 'list-share-topics',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Returns the topics of a share group, at its coordinator. A broker asks before it lets a client set a dead-letter topic.',
  request: struct({ groupId: groupIdSchema }),
  response: struct({
    /** Includes the subscribed topics that do not exist. Empty if there is no such share group. */
    topics: topicNamesSchema,
  }),
  errors: COORDINATOR_ERRORS,
})
