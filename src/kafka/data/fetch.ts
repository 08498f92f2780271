// Serves Kafka's Fetch. The handler plans each requested partition (fetch-partitions.ts). A *plan* is a read or, if it is a number, Kafka's
// error code. The handler passes the reads to the broker's fetch handler, which native clients use too, and translates the results. In a
// fetch session (KIP-227), only the partitions that may have changed are planned again.

import { groupBy } from '../../base/collections.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { FetchRequest, FetchResult } from '../../broker/fetch/fetch-data.ts'
import { fetchApi } from '../../formats/kafka-wire/apis/fetch.ts'
import { VltavaError } from '../../model/errors.ts'
import { FETCH_RESPONSE_MAX_BYTES, KAFKA_WAIT_MAX_MS } from '../../model/limits.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { UNRESTRICTED } from '../../security/acl/permissions.ts'
import type { KafkaClientConnection, KafkaRouter } from '../serving/call.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { type Policy, policy } from '../serving/policy.ts'
import { checkPartitionsCount, clamp } from '../serving/request-bounds.ts'
import {
  type FetchCall,
  type FetchResponse,
  failedPartition,
  mustNotWait,
  PartitionTranslator,
  StandbyReads,
  topicKey,
} from './fetch-partitions.ts'
import {
  BROKER_SESSION_ID,
  FetchSessionSlot,
  type KafkaFetchSession,
  NO_SESSION_ID,
  type TopicPartitionResponse,
} from './fetch-session.ts'

/**
 * Each connection has a *slot* for one session. `resolve` returns that session, null for a fetch without one, or an error code. A fetch
 * that is over its quota (`isThrottled`) gets a response without partitions.
 */
export function addFetchHandler(router: KafkaRouter, broker: BrokerNode): void {
  const slots = new WeakMap<KafkaClientConnection, FetchSessionSlot>()
  const standbyReads = new StandbyReads(broker)
  router.handle(fetchApi, fetchPolicy, (call) => {
    checkPartitionsCount(call.request.topics.map(({ partitions }) => partitions))
    const slot = slots.get(call.connection) ?? new FetchSessionSlot(broker, call.connection)
    slots.set(call.connection, slot)
    const session = slot.resolve(call)
    if (typeof session === 'number') return { errorCode: session }
    const translator = new PartitionTranslator(call, standbyReads)
    if (session === null) return call.isThrottled === true ? {} : fetchWithoutSession(call, translator)
    // The request has forgotten the last partition, which has closed the session.
    if (!slot.has(session)) return { sessionId: NO_SESSION_ID }
    return call.isThrottled === true
      ? { sessionId: session.id }
      : fetchInSession(call, translator, slot, session)
  })
}

/** The handler authorizes each topic, because a request in a fetch session does not name all that it reads. */
const fetchPolicy: Policy<typeof fetchApi> = policy(ACTIONS.fetch, ({ serve }) => serve())

async function fetchWithoutSession(call: FetchCall, translator: PartitionTranslator): Promise<FetchResponse> {
  const { broker, request, connection } = call
  const plansByTopic = request.topics.map((topic) =>
    topic.partitions.map((requested) => translator.plan(topicKey(call, topic), requested)),
  )
  const plans = plansByTopic.flat()
  const reads = plans.filter((plan) => typeof plan !== 'number')
  const { data } = await broker.fetch.handle(
    { ...fetchLimits(call, plans.some(mustNotWait)), partitions: reads, session: null, forgotten: [] },
    // The translator has authorized each partition already, with Kafka's error codes.
    UNRESTRICTED,
    connection,
    connection.currentResponse,
  )
  let next = 0
  const responses = request.topics.map((topic, t) => ({
    topic: topic.topic,
    topicId: topic.topicId,
    partitions: plansByTopic[t]!.map((plan, p) =>
      typeof plan === 'number'
        ? failedPartition(topic.partitions[p]!.partition, plan)
        : translator.toResponse(topicKey(call, topic), plan, data[next++]!),
    ),
  }))
  return { responses, nodeEndpoints: translator.hints.nodeEndpoints }
}

/**
 * Passes the session's changes to a session of the broker's own handler, whose `about` lists the partitions that have news. If the broker
 * has no room for a session, it *declines*, and serves this fetch without one.
 */
async function fetchInSession(
  call: FetchCall,
  translator: PartitionTranslator,
  slot: FetchSessionSlot,
  session: KafkaFetchSession,
): Promise<FetchResponse> {
  const { broker, connection } = call
  const { epoch, reads, forgotten, failures } = session.takeChanges(translator, planInputs(call))
  const request = {
    ...fetchLimits(call, session.size === 0 || failures.length > 0 || reads.some(mustNotWait)),
    partitions: reads,
    session: { id: BROKER_SESSION_ID, epoch },
    forgotten,
    reportsAllPartitions: epoch === 0,
    reportsLogStartMoves: true,
  }
  let result: FetchResult
  try {
    result = await broker.fetch.handle(request, UNRESTRICTED, connection, connection.currentResponse)
  } catch (thrown) {
    slot.close()
    // The broker ends a session that outgrows its limits. The client then starts again with a full fetch.
    if (!(thrown instanceof VltavaError) || thrown.code === 'CONNECTION_LOST') throw thrown
    return { errorCode: KAFKA_ERRORS.FETCH_SESSION_ID_NOT_FOUND }
  }
  const { body, data } = result
  const wasDeclined = body.sessionId === null
  if (wasDeclined) slot.close()
  const reported = (wasDeclined ? reads : body.about)
    .map((target, i) => session.toResponse(translator, target, data[i]!))
    .filter((response) => response !== null)
    .concat(failures)
  return {
    sessionId: wasDeclined ? NO_SESSION_ID : session.id,
    responses: groupByTopic(epoch === 0 ? session.inRequestOrder(reported) : reported),
    nodeEndpoints: translator.hints.nodeEndpoints,
  }
}

function fetchLimits(
  { request }: FetchCall,
  respondsAtOnce: boolean,
): Pick<FetchRequest, 'maxWaitMs' | 'minBytes' | 'maxBytes'> {
  const maxBytes = clamp(request.maxBytes, 1, FETCH_RESPONSE_MAX_BYTES)
  const minBytes = respondsAtOnce || request.maxWaitMs <= 0 ? 0 : clamp(request.minBytes, 0, maxBytes)
  return { maxWaitMs: clamp(request.maxWaitMs, 0, KAFKA_WAIT_MAX_MS), minBytes, maxBytes }
}

/**
 * What the plans of all partitions depend on. A session compares these values by identity, and plans everything again if one has changed.
 * The brokers and the ISRs in `topics` change often, so they are included only for a client with a rack, which alone depends on them.
 */
function planInputs({ broker, request, connection, permissions }: FetchCall): unknown[] {
  return [
    broker.newestImage.topicIds,
    connection.login,
    permissions !== UNRESTRICTED && broker.guard.authorizer.image.acls,
    request.isolationLevel,
    request.rackId,
    request.rackId !== '' && broker.newestImage.topics,
    request.rackId !== '' && broker.image.brokers,
  ]
}

function groupByTopic(reported: readonly TopicPartitionResponse[]): FetchResponse['responses'] {
  const byTopic = groupBy(reported, ([key]) => key)
  // Each version encodes either the name or the id.
  return Array.from(byTopic, ([key, entries]) => ({
    topic: key,
    topicId: key,
    partitions: entries.map(([, response]) => response),
  }))
}
