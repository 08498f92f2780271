// The ACL checks of Kafka's APIs for transactions. Each API has a policy, which runs before its handler: it checks the permission of the
// API's action, and either calls the handler (`serve`) or builds the response with the errors.
import {
  describeTransactionsApi,
  listTransactionsApi,
  writeTxnMarkersApi,
} from '../../formats/kafka-wire/apis/transaction-admin.ts'
import {
  addOffsetsToTxnApi,
  addPartitionsToTxnApi,
  endTxnApi,
  TXN_OFFSET_TOPIC_IDS_VERSION,
  txnOffsetCommitApi,
} from '../../formats/kafka-wire/apis/transactions.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { addPartitionsResponse } from '../transactions/producer-requests.ts'
import {
  authorizeRequest,
  type Policy,
  partitionErrors,
  policy,
  splitAuthorized,
  toErrorFields,
} from './policy.ts'

export const TRANSACTION_POLICIES: readonly Policy[] = [
  policy(addPartitionsToTxnApi, ACTIONS.writeTransaction, ({ request, check, permissions, serve }) => {
    const denial = check(request.v3AndBelowTransactionalId)
    if (denial !== null) return addPartitionsResponse(request, () => denial.code)
    const names = request.v3AndBelowTopics.map(({ name }) => name)
    const denied = new Set(names.filter((name) => ACTIONS.produce.check(permissions, name) !== null))
    if (denied.size === 0) return serve()
    return addPartitionsResponse(request, (name) =>
      denied.has(name) ? KAFKA_ERRORS.TOPIC_AUTHORIZATION_FAILED : KAFKA_ERRORS.OPERATION_NOT_ATTEMPTED,
    )
  }),
  policy(addOffsetsToTxnApi, ACTIONS.writeTransaction, ({ request, check, permissions, serve }) => {
    const denial =
      check(request.transactionalId) ?? ACTIONS.consumeInGroup.check(permissions, request.groupId)
    return denial === null ? serve() : toErrorFields(denial)
  }),
  policy(
    txnOffsetCommitApi,
    ACTIONS.writeTransaction,
    async ({ request, version, check, permissions, serve }) => {
      const denial =
        check(request.transactionalId) ?? ACTIONS.consumeInGroup.check(permissions, request.groupId)
      const [allowed, denied] = splitAuthorized(
        request.topics,
        ({ name, topicId }) =>
          denial ??
          ACTIONS.readTopic.check(permissions, version >= TXN_OFFSET_TOPIC_IDS_VERSION ? { topicId } : name),
        (topic, error) => ({ ...partitionErrors(topic, error), topicId: topic.topicId }),
      )
      if (allowed.length === 0) return { topics: denied }
      const { topics = [] } = await serve({ topics: allowed })
      return { topics: [...topics, ...denied] }
    },
  ),
  policy(endTxnApi, ACTIONS.writeTransaction, ({ request, check, serve }) => {
    const denial = check(request.transactionalId)
    return denial === null ? serve() : toErrorFields(denial)
  }),
  // The handler omits the topics that the client may not describe.
  policy(describeTransactionsApi, ACTIONS.describeTransaction, async ({ request, check, serve }) => {
    const [transactionalIds, denied] = splitAuthorized(
      new Set(request.transactionalIds),
      check,
      (transactionalId, { errorCode }) => ({ transactionalId, errorCode }),
    )
    const { transactionStates = [] } = await serve({ transactionalIds })
    return { transactionStates: [...transactionStates, ...denied] }
  }),
  // The handler omits the ids that the client may not describe, before it matches them against a pattern.
  authorizeRequest(listTransactionsApi, ACTIONS.anyone),
  authorizeRequest(writeTxnMarkersApi, ACTIONS.alterCluster, ({ errorCode }, { markers }) => ({
    markers: markers.map(({ producerId, topics }) => ({
      producerId,
      topics: topics.map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode })),
      })),
    })),
  })),
]
