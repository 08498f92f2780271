// Completes a reassignment that could delete the last intact copy of a record. Such a reassignment waits until the controller has checked
// that the replicas which stay have everything that the removed replicas have (ADR 94). controller/replica-removals.ts runs that check.
import type { TopicPartition } from '../../../model/ids.ts'
import { type ClusterImage, type PartitionImage, partitionOf } from '../cluster-image.ts'
import {
  brokerEligibility,
  changeRecordIfDifferent,
  maybeCompleteReassignment,
  sameOrder,
} from '../partition-change.ts'
import { causeOf, type Decision, type DecisionContext } from './decision.ts'

/** Whether the partition has a reassignment that waits for nothing but the check. */
export function awaitsRemovalCheck(image: ClusterImage, partition: PartitionImage): boolean {
  if (partition.reassignment === null) return false
  const checked = { partition, brokers: brokerEligibility(image), isRemovalChecked: true }
  return maybeCompleteReassignment(checked, partition).reassignment === null
}

/**
 * Whether a check that began with the image `checked` is still valid. The reassignment must be the same, and none of its target brokers may
 * have restarted, because a restarted broker may have another disk.
 */
export function isRemovalCheckCurrent(
  image: ClusterImage,
  checked: ClusterImage,
  target: TopicPartition,
): boolean {
  const now = partitionOf(image, target)
  const before = partitionOf(checked, target)
  if (!now?.reassignment || !before?.reassignment) return false
  return (
    sameOrder(now.reassignment.original, before.reassignment.original) &&
    sameOrder(now.reassignment.target, before.reassignment.target) &&
    now.reassignment.target.every(
      (id) => image.brokers.get(id)?.brokerEpoch === checked.brokers.get(id)?.brokerEpoch,
    )
  )
}

/** Call after the check has passed. The response says whether the reassignment completes. */
export function decideReplicaRemoval(
  context: DecisionContext,
  checked: ClusterImage,
  target: TopicPartition,
): Decision<boolean> {
  const { image } = context
  if (!isRemovalCheckCurrent(image, checked, target)) return { records: [], response: false }
  const partition = partitionOf(image, target)!
  const cause = causeOf(
    context,
    'operator',
    'the reassignment ends: no replica that it removes has a last copy',
  )
  const record = changeRecordIfDifferent(
    { topic: image.topics.get(target.topicId)!, partition, cause },
    maybeCompleteReassignment(
      { partition, brokers: brokerEligibility(image), isRemovalChecked: true },
      partition,
    ),
  )
  return { records: record === null ? [] : [record], response: record !== null }
}
