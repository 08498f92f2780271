// An operator who adds partitions to topics while the cluster is under load and faults.
import type { PartitionIndex } from '../../../src/model/ids.ts'
import { randomElement, randomIntBetween } from '../../../src/testing/process/random-choices.ts'
import { type OperatorOptions, repeat, TIMEOUT_MS } from './operator.ts'

/** Enough partitions for several placements. More would only cost time. */
const ADDED_MAX = 4
const AT_ONCE_MAX = 2

export interface PartitionOperatorOptions extends OperatorOptions {
  /** Called when new partitions of a topic exist for certain. */
  readonly onAdded: (topic: string, partitions: readonly PartitionIndex[]) => void
}

/**
 * Sometimes asks for the current number, which adds nothing. When a request had no answer, a later request for the same number
 * shows whether it took effect; requests for fewer are refused until then.
 */
export async function addPartitions(options: PartitionOperatorOptions): Promise<void> {
  const { plan, by, random, onAdded, onMark } = options
  const known = new Map(plan.topics.map(({ name, partitions }) => [name, partitions]))
  // The only replica of a new partition may be placed on a disk that was lost a moment before. Then the partition never gets a leader.
  const topics = plan.topics.filter(
    ({ replicationFactor, configs }) =>
      (replicationFactor > 1 || !plan.faults.includes('wipe')) && !('key.index' in configs),
  )
  if (topics.length === 0) return
  await repeat(options, 'partitions', async () => {
    const { name: topic, partitions: first } = randomElement(random, topics)
    const before = known.get(topic)!
    const wanted = randomIntBetween(random, before, Math.min(before + AT_ONCE_MAX, first + ADDED_MAX))
    await by.client.admin.createPartitions(topic, wanted, { timeoutMs: TIMEOUT_MS, allowReordering: true })
    if (wanted === before) return
    known.set(topic, wanted)
    onAdded(
      topic,
      Array.from({ length: wanted - before }, (_, i) => before + i),
    )
    onMark('partitions added')
  })
}
