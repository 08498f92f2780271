// The partitions' part of a health check.

import { clusterMetadata } from '../../../formats/protocol/cluster-metadata.ts'
import { surveyTopics } from '../../../formats/protocol/surveys/surveys.ts'
import { VltavaError } from '../../../model/errors.ts'
import { TOPICS_PER_REQUEST_MAX } from '../../../model/limits.ts'
import { isAliveAmong, offlineCause } from '../../../model/offline-cause.ts'
import type { Call } from '../../cluster/call.ts'
import type { BrokerView, MetadataResponse } from '../../cluster/cluster-view.ts'
import { queryBroker } from '../admin-call.ts'
import type { ObservedTopics } from './observation.ts'

/** Returns null if the broker fails. The whole metadata is fetched only where the survey may omit topics. */
export async function observeTopics(
  call: Call,
  check: { readonly broker: BrokerView; readonly isRestricted: boolean },
): Promise<ObservedTopics | null> {
  const { broker, isRestricted } = check
  // The survey counts each topic's unhealthy partitions. ACLs may hide topics from it (`isRestricted`).
  const survey = await queryBroker(call, broker, surveyTopics, { knownOffset: null })
  if (survey instanceof VltavaError) return null
  // The survey leaves out its topics only for a request with a `knownOffset`.
  const surveyed = survey.topics ?? []
  if (!isRestricted) {
    const names = surveyed.filter(({ offline }) => offline > 0).map(({ name }) => name)
    if (names.length === 0) return { topics: surveyed, hidesTopics: false }
    const topics = names.length > TOPICS_PER_REQUEST_MAX ? null : names
    const details = await queryBroker(call, broker, clusterMetadata, { topics })
    const offline = details instanceof VltavaError ? undefined : offlinePartitions(details)
    return { topics: surveyed, hidesTopics: false, offline }
  }
  const metadata = await queryBroker(call, broker, clusterMetadata, { topics: null })
  if (metadata instanceof VltavaError) return null
  return { topics: surveyed, hidesTopics: metadata.hidesTopics, offline: offlinePartitions(metadata) }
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
