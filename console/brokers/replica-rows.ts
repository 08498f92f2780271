// The replicas that one broker hosts, from the metadata and the broker's log sizes. No I/O.
import type { NodeId, PartitionView } from '../../src/client/browser.ts'

export interface TopicPlacement {
  readonly name: string
  readonly partitions: readonly Pick<
    PartitionView,
    'partition' | 'leader' | 'replicas' | 'isr' | 'observers'
  >[]
}

type Placement = TopicPlacement['partitions'][number]

export interface ReplicaRow extends Placement {
  readonly topic: string
  /** `orders/0` */
  readonly name: string
  readonly role: 'leader' | 'follower' | 'observer'
  readonly state: 'in sync' | 'out of sync' | 'asynchronous' | 'offline'
  /** null if the broker has not measured the replica. */
  readonly bytes: number | null
}

interface LogSize {
  readonly topic: string
  readonly partition: number | null
  readonly bytes: number
}

export function replicaRows(
  broker: NodeId,
  topics: readonly TopicPlacement[],
  logs: readonly LogSize[] = [],
): readonly ReplicaRow[] {
  const sizes = new Map(logs.map(({ topic, partition, bytes }) => [`${topic}/${partition}`, bytes]))
  return topics.flatMap(({ name: topic, partitions }) =>
    partitions
      .filter(({ replicas }) => replicas.includes(broker))
      .map((placement) => {
        const name = `${topic}/${placement.partition}`
        return {
          ...placement,
          ...roleAndState(broker, placement),
          topic,
          name,
          bytes: sizes.get(name) ?? null,
        }
      }),
  )
}

function roleAndState(
  broker: NodeId,
  { leader, isr, observers }: Placement,
): Pick<ReplicaRow, 'role' | 'state'> {
  const role = leader === broker ? 'leader' : observers.includes(broker) ? 'observer' : 'follower'
  if (leader === null) return { role, state: 'offline' }
  if (role === 'observer') return { role, state: 'asynchronous' }
  return { role, state: isr.includes(broker) ? 'in sync' : 'out of sync' }
}

/** null unless every replica was measured, because a partial sum would understate the size. */
export function totalBytes(rows: readonly Pick<ReplicaRow, 'bytes'>[]): number | null {
  return rows.some(({ bytes }) => bytes === null) ? null : rows.reduce((sum, { bytes }) => sum + bytes!, 0)
}

export function partitionCount(topics: readonly TopicPlacement[]): number {
  return topics.reduce((sum, { partitions }) => sum + partitions.length, 0)
}
