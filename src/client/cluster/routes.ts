// A route tells a `Call` which broker gets a request, and is consulted again for each attempt. This file has the routes to any broker, the
// controller, one given broker and a partition's leader, and the metadata lookups that they need. A `Coordinator` is a route too.
// A `Call` is one call of the application, with its deadline and retries. An attempt returns its error instead of throwing it if the call
// is to decide about a retry.

import type { Connection } from '../../io/net/connection.ts'
import { tlsFailureCause } from '../../io/net/tls.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, PartitionIndex, TopicId } from '../../model/ids.ts'
import type { BrokerAddress } from './address-hint.ts'
import { type MetadataOptions, metadataRequest } from './any-broker.ts'
import type { Call, Route } from './call.ts'
import {
  ClusterView,
  leaderOf,
  type MetadataResponse,
  noLeaderError,
  type TopicView,
  UNKNOWN_TOPIC_WAIT_MS,
  unknownTopicError,
} from './cluster-view.ts'
import { requirePartitionExists } from './start-position.ts'

/** The backoff for an unknown topic stops growing at this attempt, since the topic may just have been created. */
const UNKNOWN_TOPIC_BACKOFF_STEPS_MAX = 3

/** Timeout per broker before the next one is tried. */
export const ATTEMPT_TIMEOUT_MS = 5_000

/** A topic and the broker list, from the same metadata response. */
export interface TopicSnapshot {
  readonly view: ClusterView
  readonly topic: TopicView
}

export const ANY_BROKER: Route = {
  retryPolicy: {
    mayRetry: (error) =>
      error.retriable && (error.code !== 'BOOTSTRAP_UNREACHABLE' || tlsFailureCause(error) === null),
  },
  attempt: ({ context, deadlineMs, abort }, use) =>
    context.anyBroker
      .send({
        request: (connection, timeoutMs) => use(connection, timeoutMs, null),
        attemptTimeoutMs: ATTEMPT_TIMEOUT_MS,
        deadlineMs,
        abort,
      })
      .catch(toVltavaError),
}

/** A route to the active controller, through any broker, which forwards the request. The timeout grows while commits have been slow. */
export const CONTROLLER: Route = {
  ...ANY_BROKER,
  attempt: (call, use) =>
    ANY_BROKER.attempt(call, (connection, minMs) =>
      call.context.commitTimes.attempt(minMs, (timeoutMs) =>
        use(connection, Math.min(timeoutMs, call.remainingMs), null),
      ),
    ),
}

/**
 * A route to one given broker. It makes a single attempt, since no other broker can take that broker's place.
 * @param timeoutMs counts from when the connection is open. Default: the rest of the call's time.
 */
export function toBroker(broker: BrokerAddress, timeoutMs?: number): Route {
  return {
    retryPolicy: { mayRetry: () => false },
    attempt: (call, use) =>
      dial(call, broker)
        .then((connection) => use(connection, timeoutMs ?? call.remainingMs, null))
        .catch(toVltavaError),
  }
}

/** A route to a partition's leader. It fetches fresh metadata for each attempt. */
export function toLeader(
  name: string,
  partition: PartitionIndex,
  attemptTimeoutMs: number = Infinity,
): Route<{ readonly topicId: TopicId; readonly currentLeaderEpoch: LeaderEpoch }> {
  return {
    attempt: async (call, use) => {
      const { view, topic } = await fetchTopic(call, name)
      requirePartitionExists(name, partition, topic.partitions.length)
      const leader = leaderOf(view, topic, partition)
      if (leader === null) return noLeaderError(view, name, partition)
      const target = { topicId: topic.topicId, currentLeaderEpoch: topic.partitions[partition]!.leaderEpoch }
      const timeoutMs = Math.min(attemptTimeoutMs, call.context.settings.requestTimeoutMs)
      return await dial(call, leader)
        .then((connection) => use(connection, Math.min(timeoutMs, call.remainingMs), target))
        .catch(toVltavaError)
    },
  }
}

export function dial({ context, abort }: Call, broker: BrokerAddress): Promise<Connection> {
  return abort.step(() => context.connections.dial(broker))
}

/** Fetches metadata of these topics (null: all) that is no older than any seen before. */
export async function fetchMetadata(
  call: Call,
  topics: readonly string[] | null,
  options?: MetadataOptions,
): Promise<MetadataResponse> {
  const request = metadataRequest(call.view, topics, options)
  const response = await call.exchange(ANY_BROKER, ({ connection, timeoutMs }) =>
    request(connection, timeoutMs),
  )
  call.view.applyResponse(response, call.context.environment.clock.monotonicMs(), () => false)
  return response
}

/** Fetches a topic's latest metadata. Throws UNKNOWN_TOPIC_OR_PARTITION after UNKNOWN_TOPIC_WAIT_MS. */
export function fetchTopic(call: Call, name: string, options?: MetadataOptions): Promise<TopicSnapshot> {
  const { clock } = call.context.environment
  const view = new ClusterView()
  const attempt = async (): Promise<TopicSnapshot | VltavaError> => {
    view.applyResponse(
      await fetchMetadata(call, [name], options),
      clock.monotonicMs(),
      (other) => other === name,
    )
    const topic = view.topic(name)
    if (topic !== null) return { view, topic }
    const unknown = view.unknownTopic(name)
    if (unknown === null) return new VltavaError('PROTOCOL_VIOLATION', `The metadata omits topic "${name}".`)
    const error = unknownTopicError(name, {
      nowMs: clock.monotonicMs(),
      waitMs: UNKNOWN_TOPIC_WAIT_MS,
      unknown,
    })
    if (error !== null) throw error
    return unknown.error
  }
  return call.retry(attempt, { mayRetry: () => true, backoffStepsMax: UNKNOWN_TOPIC_BACKOFF_STEPS_MAX })
}
