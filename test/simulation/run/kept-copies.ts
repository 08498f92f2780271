// Knows which members of an ISR keep their copy, whatever becomes of moves and role changes in progress. These take copies away
// while other copies have flipped bits or lost disks. If only a damaged copy remained, no replica could repair it.
import type { ClusterImage, PartitionImage } from '../../../src/core/metadata/cluster-image.ts'
import type { NodeId, PartitionIndex, TopicName } from '../../../src/model/ids.ts'

/** A move that an operator wants. */
export interface WantedMove {
  readonly topic: TopicName
  readonly partition: PartitionIndex
  /** null cancels the move in progress. */
  readonly replicas: readonly NodeId[] | null
}

/** The operators. Each has one request in flight, and sends the next one after its answer or its timeout. */
export type Asker = 'moves' | 'roles' | 'drains'

export interface KeptCopiesOptions {
  readonly newestMetadata: () => ClusterImage | null
  /** The nodes whose copies of a partition may be damaged. */
  readonly spoilt: (partition: Pick<WantedMove, 'topic' | 'partition'>) => readonly NodeId[]
}

export class KeptCopies {
  readonly #options: KeptCopiesOptions
  /** Unanswered requests by operator, topic and partition. Each may still take effect. */
  readonly #asked: Readonly<Record<Asker, Map<string, readonly (readonly NodeId[])[]>>> = {
    moves: new Map(),
    roles: new Map(),
    drains: new Map(),
  }

  constructor(options: KeptCopiesOptions) {
    this.#options = options
  }

  /** Whether a member of the ISR besides this node keeps its copy. */
  isKeptByAnother(topic: TopicName, partition: PartitionImage, nodeId: NodeId): boolean {
    const { isr, reassignment } = partition
    const ends = [...this.#askedFor({ topic, partition: partition.partition })]
    // A move ends with its target, or with the earlier replicas when it is cancelled.
    if (reassignment !== null) ends.push(reassignment.target, reassignment.original)
    return isr.some((member) => member !== nodeId && ends.every((end) => end.includes(member)))
  }

  /**
   * Whether an operator may ask for a move: it must not leave the only copy on a node with a damaged one. If so, the move counts
   * as possible until the answer.
   * @param asker for 'roles', the replicas of the move are those that may still vote. Default 'moves'.
   */
  ask(move: WantedMove, asker: Asker = 'moves'): boolean {
    const { replicas } = move
    const asked = this.#asked[asker]
    const before = asked.get(keyOf(move)) ?? []
    if (replicas !== null) asked.set(keyOf(move), [...before, replicas])
    const isSafe = this.#options.spoilt(move).every((nodeId) => this.#isKept(move, nodeId))
    if (!isSafe) asked.set(keyOf(move), before)
    return isSafe
  }

  /** Forgets a request that the cluster has refused or started. */
  answered(move: WantedMove, asker: Asker = 'moves'): void {
    this.#asked[asker].delete(keyOf(move))
  }

  #askedFor(move: Pick<WantedMove, 'topic' | 'partition'>): readonly (readonly NodeId[])[] {
    const key = keyOf(move)
    return Object.values(this.#asked).flatMap((asked) => asked.get(key) ?? [])
  }

  #isKept({ topic, partition: index }: WantedMove, nodeId: NodeId): boolean {
    const image = this.#options.newestMetadata()
    const partition = image?.topics.get(image.topicIds.get(topic) ?? '')?.partitions[index]
    return partition === undefined || this.isKeptByAnother(topic, partition, nodeId)
  }
}

function keyOf({ topic, partition }: Pick<WantedMove, 'topic' | 'partition'>): string {
  return `${topic}/${partition}`
}
