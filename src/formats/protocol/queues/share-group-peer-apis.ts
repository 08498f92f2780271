// The request with which any broker asks a queue's (a share group's) coordinator for its topics.
import { struct } from '../../../base/schema.ts'
import { defineApi } from '../api.ts'
import { COORDINATOR_ERRORS, groupIdSchema, topicNamesSchema } from '../groups/group-schemas.ts'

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
