// Builds the response to a metadata request of the native protocol from the metadata image.

import type { ClusterImage, PartitionImage, TopicImage } from '../../core/metadata/cluster-image.ts'
import { intendedReplicationFactor } from '../../core/metadata/replication-factor.ts'
import { expiresRecords, valueIfMissing } from '../../core/metadata/settings/topic-configs.ts'
import {
  expiresByOldDefault,
  ownConfigs,
  type TopicDefaults,
  topicDefaultsOf,
} from '../../core/metadata/settings/topic-defaults.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { type clusterMetadata, PRODUCER_CONFIGS } from '../../formats/protocol/cluster-metadata.ts'
import { wireError } from '../../formats/protocol/error-schema.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { KEY_INDEX } from '../../model/keys.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { WAIT_FOR_QUEUES } from '../../model/queues/queue-retention.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { type Policy, policy } from '../../security/acl/native-policy.ts'

type Request = RequestOf<typeof clusterMetadata>
type Response = ResponseOf<typeof clusterMetadata>
type TopicMetadata = Response['topics'][number]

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
  const own = ownConfigs(overrides, defaults)
  const sent = [...configs].filter(([name]) => own.has(name) || PRODUCER_CONFIGS.includes(name))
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

export interface MetadataImages {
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

/** Producers, queue workers and readers of keys need these configs, so they are visible without `describe-configs`. */
const CLIENT_CONFIGS: readonly string[] = [...PRODUCER_CONFIGS, WAIT_FOR_QUEUES, KEY_INDEX]

export const metadataPolicy: Policy<typeof clusterMetadata> = policy(
  ACTIONS.describeTopic,
  async ({ body, check, permissions, serve }) => {
    const served = (await serve()).body
    const listed = served.topics.filter(({ name }) => body.topics !== null || permissions.mayDescribe(name))
    const topics = listed.map((topic) => {
      const { name, configs } = topic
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
