// The ACL checks of Kafka's APIs for producing, fetching and metadata. Each API has a policy, which runs before its handler: it checks the
// permission of the API's action, passes the allowed topics to the handler (`serve`), and adds an error for each other topic.
import { fetchApi } from '../../formats/kafka-wire/apis/fetch.ts'
import { listOffsetsApi, offsetForLeaderEpochApi } from '../../formats/kafka-wire/apis/log-offsets.ts'
import { describeTopicPartitionsApi, metadataApi } from '../../formats/kafka-wire/apis/metadata.ts'
import {
  initProducerIdApi,
  PRODUCE_TOPIC_IDS_VERSION,
  produceApi,
} from '../../formats/kafka-wire/apis/produce.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/api.ts'
import type { WireError } from '../../formats/protocol/error-schema.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { errorIfMissing, requestedName, wantsAllTopics } from '../data/metadata.ts'
import { checkPartitionsCount } from '../data/request-bounds.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import {
  authorizeTopics,
  type Policy,
  type PolicyCall,
  partitionErrors,
  policy,
  splitAuthorized,
} from './policy.ts'

export const DATA_POLICIES: readonly Policy[] = [
  policy(produceApi, ACTIONS.produce, authorizeProduce),
  // The handler authorizes each topic, because a request in a fetch session does not name all that it reads.
  policy(fetchApi, ACTIONS.fetch, ({ serve }) => serve()),
  policy(metadataApi, ACTIONS.describeTopic, authorizeMetadata),
  policy(describeTopicPartitionsApi, ACTIONS.describeTopic, authorizeDescribePartitions),
  policy(
    initProducerIdApi,
    ACTIONS.initProducerId,
    ({ request: { transactionalId }, check, permissions, serve }) => {
      const denial = transactionalId ? ACTIONS.writeTransaction.check(permissions, transactionalId) : check()
      if (denial === null) return serve()
      const errorCode = transactionalId ? denial.code : KAFKA_ERRORS.CLUSTER_AUTHORIZATION_FAILED
      return { errorCode, producerEpoch: -1 }
    },
  ),
  authorizeTopics(listOffsetsApi, ACTIONS.describeTopic, partitionErrors),
  policy(offsetForLeaderEpochApi, ACTIONS.describeTopic, async ({ request, check, serve }) => {
    const [allowed, denied] = splitAuthorized(
      request.topics,
      ({ topic }) => check(topic),
      ({ topic, partitions }, { errorCode }) => ({
        topic,
        partitions: partitions.map(({ partition }) => ({ partition, errorCode })),
      }),
    )
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...denied] }
  }),
]

async function authorizeProduce({
  request,
  version,
  check,
  permissions,
  broker,
  serve,
}: PolicyCall<typeof produceApi>): Promise<ResponseOf<typeof produceApi>> {
  const { transactionalId, topicData, acks } = request
  checkPartitionsCount(topicData.map(({ partitionData }) => partitionData))
  const transactionDenial = transactionalId
    ? ACTIONS.writeTransaction.check(permissions, transactionalId)
    : null
  // An unknown topic id goes to the handler. That refuses it from the same metadata, and keeps later batches from overtaking this one.
  const checkById = (topicId: TopicId): WireError | null => {
    const name = broker.newestImage.topics.get(topicId)?.name
    return name === undefined || permissions.may('write', 'topic', name) ? null : check({ topicId })
  }
  const [allowed, denied] = splitAuthorized(
    topicData,
    ({ name, topicId }) =>
      transactionDenial ?? (version >= PRODUCE_TOPIC_IDS_VERSION ? checkById(topicId) : check(name)),
    ({ name, topicId, partitionData }, error) => ({
      name,
      topicId,
      partitionResponses: partitionData.map(({ index }) => ({ index, baseOffset: -1, ...error })),
    }),
  )
  const served = await serve({ topicData: allowed })
  if (denied.length === 0) return served
  // With acks=0, closing the connection is the only way to report the denial.
  if (acks === 0) throw new VltavaError('INVALID_REQUEST', 'The rules refused a produce with acks=0.')
  return { ...served, responses: [...(served.responses ?? []), ...denied] }
}

async function authorizeMetadata(
  call: PolicyCall<typeof metadataApi>,
): Promise<ResponseOf<typeof metadataApi>> {
  const { request, check, permissions, broker, serve } = call
  const mayCreate = broker.settings.autoCreatesTopics && request.allowAutoTopicCreation
  const [allowed, denied] = splitAuthorized(
    request.topics ?? [],
    (requested) => {
      const name = requestedName(requested)
      if (name === null) return check({ topicId: requested.topicId })
      const willCreate = errorIfMissing(broker, name, mayCreate) === null
      return check(name) ?? (willCreate ? permissions.check('create', 'topic', name) : null)
    },
    (requested, { errorCode }) => ({ name: requestedName(requested), topicId: requested.topicId, errorCode }),
  )
  const wantsAll = wantsAllTopics(call)
  const served = await serve(wantsAll ? {} : { topics: allowed })
  // In version 0 an empty list means all topics, so drop the result if every topic was denied.
  const topics = (served.topics ?? [])
    .filter(({ name }) => (wantsAll ? permissions.mayDescribe(name ?? '') : allowed.length > 0))
    .map((topic) => ({
      ...topic,
      topicAuthorizedOperations:
        topic.topicAuthorizedOperations && permissions.authorizedOperationBits('topic', topic.name ?? ''),
    }))
  const clusterAuthorizedOperations =
    served.clusterAuthorizedOperations && permissions.authorizedOperationBits('cluster')
  return { ...served, topics: [...topics, ...denied], clusterAuthorizedOperations }
}

/** Passes only describable topics to the handler, because the response's pagination cursor reveals the next topic's name. */
async function authorizeDescribePartitions({
  request,
  check,
  permissions,
  broker,
  serve,
}: PolicyCall<typeof describeTopicPartitionsApi>): Promise<ResponseOf<typeof describeTopicPartitionsApi>> {
  const requested =
    request.topics.length > 0
      ? request.topics.filter(({ name }) => name >= (request.cursor?.topicName ?? ''))
      : [...broker.newestImage.topicIds.keys()]
          .filter((name) => permissions.mayDescribe(name))
          .map((name) => ({ name }))
  const [allowed, denied] = splitAuthorized(
    requested,
    ({ name }) => check(name),
    ({ name }, { errorCode }) => ({ name, errorCode }),
  )
  if (allowed.length === 0) return { topics: denied }
  const served = await serve({ topics: allowed })
  const topics = (served.topics ?? []).map((topic) => ({
    ...topic,
    topicAuthorizedOperations:
      topic.topicAuthorizedOperations && permissions.authorizedOperationBits('topic', topic.name ?? ''),
  }))
  return { ...served, topics: [...topics, ...denied] }
}
