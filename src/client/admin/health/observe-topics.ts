// The partitions' part of a health check.

import { clusterMetadata } from '../../../formats/protocol/cluster-metadata.ts'
import { surveyTopics } from '../../../formats/protocol/surveys/surveys.ts'
import { VltavaError } from '../../../model/errors.ts'
import { TOPICS_PER_REQUEST_MAX } from '../../../model/limits.ts'
import { isAliveAmong, offlineCause } from '../../../model/offline-cause.ts'
import type { Call } from '../../cluster/call.ts'
import type { BrokerView, MetadataResponse } from '../../cluster/cluster-view.ts'
import { queryBroker } from '../admin-call.ts'
import type { TopicCounts } from './conditions.ts'
import type { ObservedTopics } from './observation.ts'

/** Returns null if the broker fails. The whole metadata is fetched only where the survey is missing, or may omit topics. */
export async function observeTopics(
  call: Call,
  check: { readonly broker: BrokerView; readonly isRestricted: boolean },
): Promise<ObservedTopics | null> {
  const { broker, isRestricted } = check
  // The survey counts each topic's unhealthy partitions. An older broker lacks it, and ACLs may hide topics from it (`isRestricted`).
  const survey = await queryBroker(call, broker, surveyTopics, { knownOffset: null })
  if (survey instanceof VltavaError && survey.code !== 'UNSUPPORTED_VERSION') return null
  const surveyed = survey instanceof VltavaError ? null : survey.topics
  if (surveyed !== null && !isRestricted) {
    const names = surveyed.filter(({ offline }) => offline > 0).map(({ name }) => name)
    if (names.length === 0) return { topics: surveyed, hidesTopics: false }
    const topics = names.length > TOPICS_PER_REQUEST_MAX ? null : names
    const details = await queryBroker(call, broker, clusterMetadata, { topics })
    const offline = details instanceof VltavaError ? undefined : offlinePartitions(details)
    return { topics: surveyed, hidesTopics: false, offline }
  }
  const metadata = await queryBroker(call, broker, clusterMetadata, { topics: null })
  if (metadata instanceof VltavaError) return null
  return {
    topics: surveyed ?? metadata.topics.map(countPartitions),
    hidesTopics: metadata.hidesTopics,
    offline: offlinePartitions(metadata),
  }
}

function offlinePartitions({ topics, brokers }: MetadataResponse): ObservedTopics['offline'] {
  const isAlive = isAliveAmong(brokers)
  const found = topics.flatMap(({ name, partitions }) =>
    partitions
      .filter(({ leader }) => leader === null)
      .map((state) => ({ topic: name, partition: state.partition, cause: offlineCause(state, isAlive) })),
  )
  return found.length === 0 ? undefined : found
}

/**
 * The survey's counts for a broker that lacks it. The metadata shows neither the effective min.insync.replicas nor reassignments,
 * so every partition with a replica outside the ISR counts as under-replicated.
 */
function countPartitions({
  name,
  partitions,
}: Pick<MetadataResponse['topics'][number], 'name' | 'partitions'>): TopicCounts {
  const offline = partitions.filter(({ leader }) => leader === null)
  const lacking = partitions.filter(
    ({ leader, replicas, observers, isr }) =>
      leader !== null && isr.length < replicas.length - observers.length,
  )
  const onlineCondition = lacking.length > 0 ? 'under-replicated' : 'healthy'
  return {
    name,
    partitions: partitions.length,
    offline: offline.length,
    underReplicated: lacking.length,
    atMinimum: 0,
    belowMinimum: 0,
    condition: offline.length > 0 ? 'offline' : onlineCondition,
    worstPartition: (offline[0] ?? lacking[0])?.partition ?? 0,
  }
}
