// Selects the replicas that a consumer or `client.read()` may use. Besides the ISR, those are *observers*, replicas that never join it, and
// *standbys*, nodes that copy every partition without being among its replicas.
import type { NodeId, PartitionIndex } from '../../model/ids.ts'
import { type BrokerView, type ClusterView, leaderOf, type TopicView } from '../cluster/cluster-view.ts'
import { customOption, isNonNegativeInteger, type Option } from '../common/options.ts'

/**
 * The replica to read from. `'leader'`: the leader. `'any'`: a random in-sync follower or observer. `'nearest'`: a replica or a
 * standby in the client's `rack`, else the leader. A number: the broker with this id.
 */
export type ReadFrom = 'leader' | 'any' | 'nearest' | NodeId

export function readFromOption(): Option<ReadFrom> {
  return customOption<ReadFrom>({
    fallback: 'leader',
    allowed: '"leader", "any", "nearest" or a broker id from 0',
    check: (value) =>
      value === 'leader' || value === 'any' || value === 'nearest' || isNonNegativeInteger(value),
  })
}

export interface ReplicaSelectionInput {
  readonly view: ClusterView
  readonly topic: TopicView
  readonly readFrom: ReadFrom
  readonly rack: string | null
}

/** Whether `readFrom` selects this broker instead of the leader. With `nearest`, a leader in the client's rack goes first. */
function isPreferred(brokerId: NodeId, partition: PartitionIndex, choice: ReplicaSelectionInput): boolean {
  const { view, topic, readFrom, rack } = choice
  if (brokerId === topic.partitions[partition]?.leader) return false
  if (readFrom === 'any') return !view.broker(brokerId)?.isStandby
  if (readFrom !== 'nearest') return readFrom === brokerId
  return (
    rack !== null && view.broker(brokerId)?.rack === rack && leaderOf(view, topic, partition)?.rack !== rack
  )
}

export function preferredReplicas(
  partition: PartitionIndex,
  choice: ReplicaSelectionInput,
): readonly BrokerView[] {
  const readable = readableReplicas(choice.view, choice.topic, partition)
  return readable.filter(({ brokerId }) => isPreferred(brokerId, partition, choice))
}

/** Whether `readFrom` selects one or more followers, but none of them is known to be in sync. A metadata refresh may find one. */
export function lacksPreferredReplica(partition: PartitionIndex, choice: ReplicaSelectionInput): boolean {
  return (
    hostsOf(choice.view, choice.topic.partitions[partition]?.replicas ?? []).some((id) =>
      isPreferred(id, partition, choice),
    ) && preferredReplicas(partition, choice).length === 0
  )
}

/** The brokers that keep a log of a partition: its replicas, and the standbys. */
export function hostsOf({ standbys }: ClusterView, replicas: readonly NodeId[]): readonly NodeId[] {
  return standbys.length === 0
    ? replicas
    : [...new Set([...replicas, ...standbys.map(({ brokerId }) => brokerId)])]
}

/** The brokers other than the leader that can serve consumers: unfenced ISR members, observers and standbys. */
export function readableReplicas(
  view: ClusterView,
  topic: TopicView,
  partition: PartitionIndex,
): readonly BrokerView[] {
  const known = topic.partitions[partition]
  if (known === undefined) return []
  const replicas = known.replicas.filter((id) => known.isr.includes(id) || known.observers.includes(id))
  return hostsOf(view, replicas)
    .filter((id) => id !== known.leader)
    .map((id) => view.broker(id))
    .filter((broker) => broker !== null)
    .filter(({ fenced }) => !fenced)
}
