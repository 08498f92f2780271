// The rows of the APIs with which clients find, write and read records.

import { ACTIONS, type TopicAction } from '../../guard/rules/actions.ts'
import { fetchApi } from '../../kafka-wire/apis/fetch.ts'
import { listOffsetsApi, offsetForLeaderEpochApi } from '../../kafka-wire/apis/log-offsets.ts'
import { describeTopicPartitionsApi, metadataApi } from '../../kafka-wire/apis/metadata.ts'
import { initProducerIdApi, produceApi } from '../../kafka-wire/apis/produce.ts'
import type { ResponseOf } from '../../kafka-wire/codec/api.ts'
import { VltavaError } from '../../model/errors.ts'
import type { WireError } from '../../protocol/error-schema.ts'
import { refusedPartition, TOPIC_IDS_FROM_VERSION } from '../data/fetch.ts'
import { errorIfMissing, nameAskedFor, wantsAllTopics } from '../data/metadata.ts'
import { checkPartitionsCount } from '../data/request-bounds.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { byName, type Checked, inEachPartition, narrowed, type Policy, parted, policy } from './policy.ts'

export const DATA_ROWS: readonly Policy[] = [
  policy(produceApi, ACTIONS.produce, checkProduce),
  policy(fetchApi, ACTIONS.fetch, checkFetch),
  policy(metadataApi, ACTIONS.describeTopic, checkMetadata),
  policy(describeTopicPartitionsApi, ACTIONS.describeTopic, checkDescribePartitions),
  policy(
    initProducerIdApi,
    ACTIONS.initProducerId,
    ({ request: { transactionalId }, action, rights, serve }) => {
      const refusal = transactionalId
        ? rights.refusal('write', 'transactional-id', transactionalId)
        : action.check(rights)
      if (refusal === null) return serve()
      const errorCode = transactionalId ? refusal.code : KAFKA_ERRORS.CLUSTER_AUTHORIZATION_FAILED
      return { errorCode, producerEpoch: -1 }
    },
  ),
  policy(listOffsetsApi, ACTIONS.describeTopic, async ({ request, action, rights, serve }) => {
    const [allowed, refused] = parted(request.topics, byName(action, rights), inEachPartition)
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...refused] }
  }),
  policy(offsetForLeaderEpochApi, ACTIONS.describeTopic, async ({ request, action, rights, serve }) => {
    const [allowed, refused] = parted(
      request.topics,
      ({ topic }) => action.check(rights, topic),
      ({ topic, partitions }, { errorCode }) => ({
        topic,
        partitions: partitions.map(({ partition }) => ({ partition, errorCode })),
      }),
    )
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...refused] }
  }),
]

async function checkProduce({
  request,
  action,
  rights,
  serve,
}: Checked<typeof produceApi>): Promise<ResponseOf<typeof produceApi>> {
  const { transactionalId, topicData, acks } = request
  checkPartitionsCount(topicData.map(({ partitionData }) => partitionData))
  const ofAll = transactionalId ? rights.refusal('write', 'transactional-id', transactionalId) : null
  const [allowed, refused] = parted(
    topicData,
    ({ name }) => ofAll ?? action.check(rights, name),
    ({ name, partitionData }, error) => ({
      name,
      partitionResponses: partitionData.map(({ index }) => ({ index, baseOffset: -1, ...error })),
    }),
  )
  const served = await serve({ topicData: allowed })
  if (refused.length === 0) return served
  // A closed connection is the only way to tell this client.
  if (acks === 0) throw new VltavaError('INVALID_REQUEST', 'The rules refused a produce with acks=0.')
  return { ...served, responses: [...(served.responses ?? []), ...refused] }
}

async function checkFetch({
  request,
  version,
  action,
  rights,
  serve,
}: Checked<typeof fetchApi, TopicAction>): Promise<ResponseOf<typeof fetchApi>> {
  checkPartitionsCount(request.topics.map(({ partitions }) => partitions))
  const refusalOf = ({
    topic = '',
    topicId = '',
  }: Partial<Record<'topic' | 'topicId', string | undefined>>): WireError | null =>
    version >= TOPIC_IDS_FROM_VERSION ? action.checkById(rights, topicId) : action.check(rights, topic)
  const [topics, refused] = parted(request.topics, refusalOf, (asked, { errorCode }) => ({
    ...asked,
    partitions: asked.partitions.map(({ partition }) => refusedPartition(partition, errorCode)),
  }))
  const served = await serve({ topics, maxWaitMs: refused.length > 0 ? 0 : request.maxWaitMs })
  // The fetch may have waited while a rule went (SEC-28).
  const [kept, revoked] = parted(served.responses ?? [], refusalOf, (told, { errorCode }) => ({
    ...told,
    partitions: told.partitions?.map(({ partitionIndex = 0 }) => refusedPartition(partitionIndex, errorCode)),
  }))
  return { ...served, responses: [...kept, ...revoked, ...refused] }
}

async function checkMetadata(
  call: Checked<typeof metadataApi, TopicAction>,
): Promise<ResponseOf<typeof metadataApi>> {
  const { request, action, rights, broker, serve } = call
  const mayMake = broker.settings.autoCreatesTopics && request.allowAutoTopicCreation
  const [allowed, refused] = parted(
    request.topics ?? [],
    (asked) => {
      const name = nameAskedFor(asked)
      if (name === null) return action.checkById(rights, asked.topicId)
      const isToBeMade = errorIfMissing(broker, name, mayMake) === null
      return action.check(rights, name) ?? (isToBeMade ? rights.refusal('create', 'topic', name) : null)
    },
    (asked, { errorCode }) => ({ name: nameAskedFor(asked), topicId: asked.topicId, errorCode }),
  )
  const wantsAll = wantsAllTopics(call)
  const served = await serve(wantsAll ? {} : { topics: allowed })
  // Version 0 takes an empty list for all topics.
  const topics = (served.topics ?? [])
    .filter(({ name }) => (wantsAll ? rights.may('describe', 'topic', name ?? '') : allowed.length > 0))
    .map((topic) => ({
      ...topic,
      topicAuthorizedOperations: narrowed(topic.topicAuthorizedOperations, rights, 'topic', topic.name ?? ''),
    }))
  const clusterAuthorizedOperations = narrowed(served.clusterAuthorizedOperations, rights, 'cluster')
  return { ...served, topics: [...topics, ...refused], clusterAuthorizedOperations }
}

/** The handler gets only visible names, since its cursor names the next topic. */
async function checkDescribePartitions({
  request,
  action,
  rights,
  broker,
  serve,
}: Checked<typeof describeTopicPartitionsApi>): Promise<ResponseOf<typeof describeTopicPartitionsApi>> {
  const asked =
    request.topics.length > 0
      ? request.topics.filter(({ name }) => name >= (request.cursor?.topicName ?? ''))
      : [...broker.newestImage.topicIds.keys()]
          .filter((name) => rights.may('describe', 'topic', name))
          .map((name) => ({ name }))
  const [allowed, refused] = parted(asked, byName(action, rights), ({ name }, { errorCode }) => ({
    name,
    errorCode,
  }))
  if (allowed.length === 0) return { topics: refused }
  const served = await serve({ topics: allowed })
  const topics = (served.topics ?? []).map((topic) => ({
    ...topic,
    topicAuthorizedOperations: narrowed(topic.topicAuthorizedOperations, rights, 'topic', topic.name ?? ''),
  }))
  return { ...served, topics: [...topics, ...refused] }
}
