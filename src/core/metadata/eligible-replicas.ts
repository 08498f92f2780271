// Eligible leader replicas (ELR, KIP-966). The high watermark does not advance while the ISR is below min.insync.replicas, so a
// replica that leaves the ISR then still has every committed record.
import type { NodeId } from '../../model/ids.ts'
import { nonObserverReplicas, type PartitionImage, type TopicImage } from './cluster-image.ts'
import { effectiveMinInsyncReplicas, type TopicConfig, topicConfigOf } from './settings/topic-configs.ts'

export type ElrState = Pick<PartitionImage, 'elr' | 'lastKnownElr'>

/**
 * The effective min.insync.replicas. During a reassignment it is capped by the original synchronous replicas only, so that a partition
 * growing from one replica to three does not wait for the new ones.
 */
export function minIsrOf(topic: TopicImage, partition: PartitionImage): number {
  return minIsrLookup(topic)(partition)
}

/** Like `minIsrOf`, but parses the topic's configs only once for all its partitions. */
export function minIsrLookup(topic: TopicImage): (partition: PartitionImage) => number {
  let config: TopicConfig | null = null
  return ({ reassignment, replicas, observers }) => {
    config ??= topicConfigOf(topic.configs)
    const synchronous = nonObserverReplicas({ replicas: reassignment?.original ?? replicas, observers })
    return effectiveMinInsyncReplicas(config, synchronous.length)
  }
}

/**
 * The ELR and last known ELR after an ISR change. Both are empty at or above min.insync.replicas, since only ISR members get new
 * commits. `distrusted` replicas may lack committed records and lose their eligibility.
 */
export function computeElr(
  partition: PartitionImage,
  change: {
    readonly isr: readonly NodeId[]
    readonly minIsr: number
    readonly distrusted: readonly NodeId[]
  },
): ElrState {
  const { isr, minIsr, distrusted } = change
  if (isr.length >= minIsr) return { elr: [], lastKnownElr: [] }
  const wereEligible = (brokerId: NodeId): boolean =>
    partition.isr.includes(brokerId) || partition.elr.includes(brokerId)
  const elr = partition.replicas.filter(
    (brokerId) => wereEligible(brokerId) && !isr.includes(brokerId) && !distrusted.includes(brokerId),
  )
  const lastKnownElr = partition.replicas.filter(
    (brokerId) =>
      (wereEligible(brokerId) || partition.lastKnownElr.includes(brokerId)) &&
      !isr.includes(brokerId) &&
      !elr.includes(brokerId),
  )
  return { elr, lastKnownElr }
}
