// How clients learn where the leaders are. `describeCluster` builds the response to a metadata request of the native protocol,
// `metadataPolicy` removes what the client may not see, and `ClientAddresses` fits its URLs to the client's listener. The other classes
// keep clients from staying with a former leader: they notify them, refuse or delay a response with outdated leaders, or disconnect them.

import type { Clock } from '../../base/clock.ts'
import {
  type ClusterImage,
  type PartitionImage,
  partitionsOf,
  type TopicImage,
} from '../../core/metadata/cluster-image.ts'
import { imageDeltaForBroker } from '../../core/metadata/image-delta.ts'
import { intendedReplicationFactor } from '../../core/metadata/replication-factor.ts'
import { expiresRecords, valueIfMissing } from '../../core/metadata/settings/topic-configs.ts'
import {
  expiresByOldDefault,
  ownConfigs,
  type TopicDefaults,
  topicDefaultsOf,
} from '../../core/metadata/settings/topic-defaults.ts'
import { type RequestOf, type ResponseOf, wireError } from '../../formats/protocol/api.ts'
import {
  type clusterMetadata,
  metadataChanged,
  PRODUCER_CONFIGS,
} from '../../formats/protocol/cluster-metadata.ts'
import type { Connection } from '../../io/net/connection.ts'
import { toSecureUrl } from '../../io/net/transport.ts'
import { addressOnListener } from '../../model/broker-addresses.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { KEY_INDEX } from '../../model/keys.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, TOPICS_PER_REQUEST_MAX } from '../../model/limits.ts'
import { WAIT_FOR_QUEUES } from '../../model/queues/queue-policy.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { type Policy, policy } from '../../security/acl/native-policy.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import type { LeaseKeeper } from '../cluster/lease-keeper.ts'
import type { OwnListener } from '../common/broker-environment.ts'
import type { ReplicaFetchers } from '../following/replica-fetchers.ts'

type Request = RequestOf<typeof clusterMetadata>
type Response = ResponseOf<typeof clusterMetadata>
type TopicMetadata = Response['topics'][number]

interface MetadataImages {
  /** The image that clients see. */
  readonly applied: ClusterImage
  /** The newest image from the controller. It is ahead of `applied` while the partitions change their roles. */
  readonly newest: ClusterImage
}

export function describeCluster(
  { applied: image, newest }: MetadataImages,
  request: Request,
  controllerId: NodeId | null,
): Response {
  if (image.clusterId === null)
    throw new VltavaError('BROKER_FENCED', 'The broker has no cluster metadata yet.')
  const defaults = topicDefaultsOf(image)
  const topics =
    request.topics === null
      ? [...image.topics.values()].map((topic) => topicMetadata(topic, defaults))
      : request.topics.map((name) => {
          const topicId = newest.topicIds.get(name)
          if (topicId === undefined) return unknownTopic(name)
          const topic = image.topics.get(topicId)
          return topic === undefined ? pendingTopicMetadata(name) : topicMetadata(topic, defaults)
        })
  return {
    clusterId: image.clusterId,
    metadataOffset: image.metadataOffset,
    controllerId,
    hidesTopics: false,
    brokers: [...image.brokers.values()].map(
      ({ brokerId, url, fenced, rack, host, cordoned, isStandby }) => ({
        brokerId,
        url,
        fenced,
        isController: image.voters.some(({ nodeId }) => nodeId === brokerId),
        rack,
        cordoned: cordoned || isStandby === true,
        listener: null,
        ...(isStandby && { isStandby }),
        ...(host !== undefined && { host }),
      }),
    ),
    topics,
  }
}

/**
 * A partition's `cutOff` lists the members of its ELR whose log end was cut off by crash recovery. `keyCheck` is present while the topic
 * waits for a key index, or after that index was refused.
 */
function topicMetadata(topic: TopicImage, defaults: TopicDefaults): TopicMetadata {
  return {
    error: null,
    name: topic.name,
    topicId: topic.topicId,
    configs: configsMetadata(topic, defaults),
    partitions: topic.partitions.map((partition) => ({
      partition: partition.partition,
      leader: partition.leader,
      leaderEpoch: partition.leaderEpoch,
      partitionEpoch: partition.partitionEpoch,
      replicas: partition.replicas,
      isr: partition.isr,
      elr: partition.elr,
      lastKnownElr: partition.lastKnownElr,
      cutOff: partition.droppedTails.map(({ brokerId }) => brokerId),
      observers: partition.observers,
      ...targetFactor(topic, partition),
    })),
    ...(topic.replication && { replication: topic.replication }),
    expiresRecords: expiresRecords(topic.configs),
    ...(topic.keyCheck && { keyCheck: topic.keyCheck }),
  }
}

/** The replication factor that the partition will have once its changes have ended, if that differs from its present one. */
function targetFactor(
  topic: TopicImage,
  partition: PartitionImage,
): { readonly targetReplicationFactor?: number } {
  const factor = intendedReplicationFactor(topic, partition)
  return factor === partition.replicas.length - partition.observers.length
    ? {}
    : { targetReplicationFactor: factor }
}

/**
 * Of the inherited defaults, only those that producers need are sent. With all of them, a list of all topics could outgrow a message. The
 * old default retention is sent too, because a client cannot derive it from the defaults of the cluster.
 */
function configsMetadata(
  { overrides, configs }: TopicImage,
  defaults: TopicDefaults,
): TopicMetadata['configs'] {
  // `own` has the configs that were set on the topic itself, and `configs` lays those over the cluster's defaults.
  const own = ownConfigs(overrides, defaults)
  const sent = [...configs].filter(([name]) => own.has(name) || PRODUCER_CONFIGS.includes(name))
  // The old default is seven days. It applies to a topic with the policy `delete` whose `configs` have no retention.ms.
  if (expiresByOldDefault(configs)) sent.push(['retention.ms', valueIfMissing('retention.ms')])
  return sent.map(([name, value]) => ({
    ...configMetadata(name, own.get(name) ?? value),
    isInherited: !own.has(name),
  }))
}

/** Producers size their batches by max.message.bytes, so they get the limit that is in effect. */
function configMetadata(name: string, value: string): Omit<TopicMetadata['configs'][number], 'isInherited'> {
  return name === 'max.message.bytes' && Number(value) > BATCH_ABSOLUTE_MAX_BYTES
    ? { name, value: String(BATCH_ABSOLUTE_MAX_BYTES), configured: value }
    : { name, value, configured: null }
}

function unknownTopic(name: string): TopicMetadata {
  const error = wireError('UNKNOWN_TOPIC_OR_PARTITION', `The topic ${JSON.stringify(name)} does not exist.`)
  return { error, name, topicId: null, configs: [], partitions: [] }
}

/**
 * Leaderless metadata for a new topic that is not yet in the image that clients see. Clients wait for a topic without leaders,
 * but give up on an unknown one.
 */
function pendingTopicMetadata(name: string): TopicMetadata {
  const detail = `The topic ${JSON.stringify(name)} was just created; this broker is about to know it.`
  return { ...unknownTopic(name), error: wireError('LEADER_NOT_AVAILABLE', detail) }
}

/** Producers, queue workers and readers of keys need these configs, so they are visible without `describe-configs`. */
const CLIENT_CONFIGS: readonly string[] = [...PRODUCER_CONFIGS, WAIT_FOR_QUEUES, KEY_INDEX]

export const metadataPolicy: Policy<typeof clusterMetadata> = policy(
  ACTIONS.describeTopic,
  async ({ body, check, permissions, serve }) => {
    const served = (await serve()).body
    const listed = served.topics.filter(({ name }) => body.topics !== null || permissions.mayDescribe(name))
    const topics = listed.map((topic) => {
      const { name, configs } = topic
      // This allows more than `mayDescribe`: for example, a client finds its coordinator through the leaders of an internal topic.
      if (!permissions.maySeeLeaders(name))
        return { error: check(name), name, topicId: null, configs: [], partitions: [] }
      if (permissions.may('describe-configs', 'topic', name)) return topic
      return {
        ...topic,
        configs: configs.filter((config) => CLIENT_CONFIGS.includes(config.name)),
      }
    })
    const hidesTopics = listed.length < served.topics.length && permissions.may('describe', 'cluster')
    return { body: { ...served, topics, hidesTopics } }
  },
)

/**
 * Rewrites the URLs in responses for the listener that the client used. The metadata and the controller know each node by its inter-broker
 * URL.
 */
export class ClientAddresses {
  readonly #brokers: ClusterImage['brokers']
  readonly #nodeId: NodeId
  readonly #caller: Connection
  /** Absent for an in-process connection to a node with named listeners. */
  readonly #listener: OwnListener | undefined

  constructor({ image, identity }: BrokerContext, caller: Connection) {
    this.#brokers = image().brokers
    this.#nodeId = identity.nodeId
    this.#caller = caller
    this.#listener = identity.nativeListeners?.find(({ name }) => name === caller.listenerName)
  }

  /** A broker that lacks the listener keeps its inter-broker URL and is marked, because tools need the complete list. */
  inMetadata(response: Response): Response {
    const name = this.#listener?.name ?? null
    const brokers = response.brokers.map((broker) => {
      const url = this.#urlOf(broker.brokerId)
      const listener = name === null ? null : { name, isMissing: url === null }
      return { ...broker, url: this.#keepTls(url ?? broker.url), listener }
    })
    return { ...response, brokers }
  }

  /**
   * A member that lacks the listener, such as a dedicated controller, has no URL for this client. The default listener is the inter-broker
   * one, so its callers get the URLs unchanged, as do in-process callers without a listener.
   */
  inQuorum<Member extends { readonly nodeId: NodeId; readonly url: string | null }>(
    members: readonly Member[],
  ): readonly Member[] {
    if (this.#listener?.isDefault !== false) return members
    return members.map((member) => {
      const url = this.#urlOf(member.nodeId)
      return { ...member, url: url === null ? null : this.#keepTls(url) }
    })
  }

  /**
   * The node's URL on the caller's listener; null if it has none. If this node has only guessed its own URL, the result for this node is
   * the URL that the caller dialed.
   */
  #urlOf(nodeId: NodeId): string | null {
    const listener = this.#listener
    if (listener === undefined) return null
    if (nodeId === this.#nodeId) return (listener.isGuess ? this.#caller.dialedUrl : null) ?? listener.url
    const broker = this.#brokers.get(nodeId)
    return broker === undefined ? null : addressOnListener(broker, listener)
  }

  /** Nodes advertise ws:// while they also accept plaintext. That must not downgrade a client that uses TLS. */
  #keepTls(url: string): string {
    return this.#caller.tls === null ? url : toSecureUrl(url)
  }
}

type Notification = RequestOf<typeof metadataChanged>

/** The most partitions in one notification. After a larger change, clients refresh their metadata anyway. */
const NOTIFICATION_PARTITIONS_MAX = 1_000

/**
 * Notifies clients of changed leaders, changed topic configs and deleted topics, so that they need not wait for an error or their next
 * refresh. A client is subscribed once it has requested metadata.
 */
export class MetadataNotifier {
  readonly #connections = new Set<Connection>()
  readonly #context: BrokerContext

  constructor(context: BrokerContext) {
    this.#context = context
  }

  subscribe(connection: Connection): void {
    if (this.#connections.has(connection) || !connection.isOpen) return
    this.#connections.add(connection)
    connection.onClose(() => this.#connections.delete(connection))
  }

  publish(previous: ClusterImage, image: ClusterImage): void {
    if (this.#connections.size === 0) return
    const { newOrChangedPartitions, reconfiguredTopics, deletedTopics } = imageDeltaForBroker(
      this.#context.nodeId,
      previous,
      image,
    )
    // Only the earlier image has the names of the deleted topics, which tell who may see them.
    this.requestRefresh(
      deletedTopics.map(({ topicId }) => topicId),
      { ...previous, metadataOffset: image.metadataOffset },
    )
    const partitions = newOrChangedPartitions
      .filter(
        ({ before, after }) => before?.leader !== after.leader || before.leaderEpoch !== after.leaderEpoch,
      )
      .slice(0, NOTIFICATION_PARTITIONS_MAX)
      .map(({ topic, after }) => ({
        topicId: topic.topicId,
        partition: after.partition,
        leader: after.leader,
        leaderEpoch: after.leaderEpoch,
      }))
    const topics = reconfiguredTopics.slice(0, TOPICS_PER_REQUEST_MAX).map(({ topicId }) => topicId)
    if (partitions.length === 0 && topics.length === 0) return
    this.#send({ metadataOffset: image.metadataOffset, partitions, configuredTopics: topics }, image)
  }

  /**
   * Makes the clients that use these topics request metadata. The notification says that their configs have changed, because
   * clients refresh only for that reason.
   */
  requestRefresh(topicIds: readonly TopicId[], image: ClusterImage): void {
    for (let start = 0; start < topicIds.length; start += TOPICS_PER_REQUEST_MAX) {
      const configuredTopics = topicIds.slice(start, start + TOPICS_PER_REQUEST_MAX)
      this.#send({ metadataOffset: image.metadataOffset, partitions: [], configuredTopics }, image)
    }
  }

  #send(unfiltered: Notification, image: ClusterImage): void {
    for (const connection of this.#connections) {
      const message = this.#context.guard.authorizer.needsAuthorization(connection.login)
        ? this.#visibleTo(connection, unfiltered, image)
        : unfiltered
      if (message.partitions.length > 0 || message.configuredTopics.length > 0)
        connection.notify(metadataChanged, message)
    }
  }

  /** Omits the topics that the client is not authorized to see (SEC-37). */
  #visibleTo(connection: Connection, message: Notification, { topics }: ClusterImage): Notification {
    const permissions = this.#context.guard.authorizer.permissionsFor(
      connection,
      'native',
      metadataChanged.name,
    )
    const visibility = new Map<TopicId, boolean>()
    const isVisible = (topicId: TopicId): boolean => {
      if (!visibility.has(topicId))
        visibility.set(topicId, permissions.maySeeLeaders(topics.get(topicId)!.name))
      return visibility.get(topicId)!
    }
    const partitions = message.partitions.filter(({ topicId }) => isVisible(topicId))
    return { ...message, partitions, configuredTopics: message.configuredTopics.filter(isVisible) }
  }
}

/** Outlasts a client's backoff, so that all brokers on this side of a network partition refuse it in the same round of attempts. */
const REFUSE_MS = 2_000
const RESPOND_MS = 250

/**
 * Decides whether a broker that is cut off from the controller, so that its metadata may name former leaders, responds to metadata
 * requests.
 *
 * Clients prefer a connected broker for metadata, and try the others only after an error. So a cut-off broker must refuse, or they would
 * never find the new leader. It cannot refuse for good: a new client needs the list of brokers, and if the others are really down, this
 * metadata is the best there is. So each connection gets refusals and responses in turns.
 */
export class StaleMetadataGate {
  readonly #clock: Clock
  readonly #lease: LeaseKeeper
  readonly #turnByConnection = new WeakMap<object, { readonly refuses: boolean; readonly endMs: number }>()

  constructor(clock: Clock, lease: LeaseKeeper) {
    this.#clock = clock
    this.#lease = lease
  }

  /** @throws VltavaError BROKER_FENCED if the client should try the other brokers first */
  check(connection: object, { topics, allowsStale }: Request, image: ClusterImage): void {
    // A broker's lease is its right to serve a partition without news from the controller. While the lease covers all partitions, the
    // broker responds to every request. A client that sets `allowsStale` accepts outdated metadata, and is not refused either.
    const isStale = !this.#lease.coversAllPartitions && topics?.some((name) => this.#isInDoubt(name, image))
    const nowMs = this.#clock.monotonicMs()
    let turn = this.#turnByConnection.get(connection)
    // A connection starts with a turn of responses. The next turn begins only with a request, and not when the time is up. So a client that
    // was refused, and has then spent long on dead brokers, gets a response when it returns.
    if (turn === undefined || this.#lease.coversAllPartitions)
      turn = { refuses: false, endMs: nowMs + RESPOND_MS }
    else if (!isStale || allowsStale === true) return
    else if (nowMs >= turn.endMs)
      turn = { refuses: !turn.refuses, endMs: nowMs + (turn.refuses ? RESPOND_MS : REFUSE_MS) }
    this.#turnByConnection.set(connection, turn)
    if (!turn.refuses) return
    throw new VltavaError(
      'BROKER_FENCED',
      'This broker reaches no active controller, so the leaders that it knows may have been replaced. Try another broker, or check "vltava cluster health".',
    )
  }

  /** Whether this broker's lease has expired for a partition of the topic, which may then have a leader that this broker does not know. */
  #isInDoubt(name: string, { topics, topicIds }: ClusterImage): boolean {
    const topic = topics.get(topicIds.get(name) ?? '')
    if (topic === undefined) return false
    return topic.partitions.some(({ partition }) =>
      this.#lease.hasExpired({ topicId: topic.topicId, partition }),
    )
  }
}

/** Long enough for broker.disconnect.grace.ms and a controller election, or for the hand-over from a broker whose port is closed. */
const FAILOVER_DELAY_MAX_MS = 2_000

/**
 * Delays Kafka Metadata responses during a failover. Kafka clients request metadata as soon as their leader's socket closes, before the
 * controller has elected a new leader, and then back off (kafkajs for 0.9 or 2.1 s). A follower has seen that socket close too, so it
 * delays its response until it knows the new leader.
 */
export class FailoverMetadataDelay {
  readonly #context: BrokerContext
  readonly #fetchers: ReplicaFetchers
  /** Resolves at once after the broker has stopped. */
  readonly #waitForNextImage: (timeoutMs: number) => Promise<void>

  constructor(
    context: BrokerContext,
    fetchers: ReplicaFetchers,
    waitForNextImage: (timeoutMs: number) => Promise<void>,
  ) {
    this.#context = context
    this.#fetchers = fetchers
    this.#waitForNextImage = waitForNextImage
  }

  /** Resolves once none of the leaders that the caller cares about is in the middle of a failover. */
  async whenFailoversComplete(isRelevant: (leaderId: NodeId) => boolean): Promise<void> {
    const { environment, tasks } = this.#context
    const { clock } = environment
    const disconnectedLeaders = (): ReadonlyMap<NodeId, number> => this.#fetchers.connectionLostAtMsByLeader
    for (const [leaderId, sinceMs] of disconnectedLeaders()) {
      const leftMs = (): number => sinceMs + FAILOVER_DELAY_MAX_MS - clock.monotonicMs()
      while (!tasks.isStopped && leftMs() > 0 && disconnectedLeaders().has(leaderId) && isRelevant(leaderId))
        await this.#waitForNextImage(leftMs())
    }
    // Also wait for leaders that are fenced in the newest metadata image but not yet in the one that clients see.
    // `disconnectedLeaders` no longer lists them.
    const endMs = clock.monotonicMs() + FAILOVER_DELAY_MAX_MS
    while (!tasks.isStopped && clock.monotonicMs() < endMs && this.#newlyFencedBrokers().some(isRelevant))
      await this.#waitForNextImage(endMs - clock.monotonicMs())
  }

  #newlyFencedBrokers(): readonly NodeId[] {
    const [applied, newest] = [this.#context.image(), this.#context.newestImage()]
    if (applied.brokers === newest.brokers) return []
    return [...newest.brokers.values()]
      .filter(({ brokerId, fenced }) => fenced && applied.brokers.get(brokerId)?.fenced === false)
      .map(({ brokerId }) => brokerId)
  }
}

/**
 * A request that waits for a stalled disk cannot be ended from outside, and on a Kafka connection it holds up every later one. So once
 * other brokers have taken over, this one disconnects its clients. Every client then asks for metadata, and repeats its requests elsewhere.
 */
export class StalledClients {
  readonly #context: BrokerContext
  /** The fewest duties (see `#countDuties`) that this broker has had during the stall; null without a stall. A new low disconnects. */
  #dutiesMin: number | null = null

  constructor(context: BrokerContext) {
    this.#context = context
  }

  /**
   * Call it whenever the image that clients see or the stall changes. A new topic gives this broker duties and takes them away again, which
   * disconnects nobody.
   */
  update(): void {
    const { vitals, guard } = this.#context
    // A broker is sidelined while it leaves its work to others because of its disk.
    const isStalled = vitals.sidelined?.fault === 'stalled'
    const before = this.#dutiesMin
    this.#dutiesMin = isStalled ? Math.min(before ?? Number.POSITIVE_INFINITY, this.#countDuties()) : null
    if (before !== null && this.#dutiesMin !== null && this.#dutiesMin < before)
      guard.quotas.connectionLimits.disconnectAll()
  }

  /** Leaderships and places in an ISR, since consumers may also read from a follower. */
  #countDuties(): number {
    const { nodeId, image } = this.#context
    let count = 0
    for (const { partition } of partitionsOf(image()))
      count += Number(partition.leader === nodeId) + Number(partition.isr.includes(nodeId))
    return count
  }
}
