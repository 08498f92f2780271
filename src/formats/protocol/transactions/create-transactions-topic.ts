// A broker sends this request to the active controller when a transaction first needs the topic `__transaction_state`.
import { struct } from '../../../base/schema.ts'
import { metadataOffsetSchema } from '../../../model/id-schemas.ts'
import { defineApi } from '../api.ts'
import { CREATE_COORDINATOR_TOPIC_ERRORS, createCoordinatorTopicRequest } from '../coordinator-topic.ts'

export const createTransactionsTopic = defineApi({
  key: 92,
  name: 'create-transactions-topic',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Creates `__transaction_state` unless it exists. All nodes must support transactions.',
  request: createCoordinatorTopicRequest,
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: [...CREATE_COORDINATOR_TOPIC_ERRORS, 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})
