// A partition leader's requests to the coordinators that store its share partitions.
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { LeaderEpoch, NodeId, TopicPartition } from '../../model/ids.ts'
import { HEADER_MAX_BYTES } from '../../model/limits.ts'
import type { QueuePolicy } from '../../model/queues/queue-policy.ts'
import type { RequestChannel } from '../../net/connection.ts'
import type { RequestOf, ResponseOf } from '../../protocol/api.ts'
import { loadShareState, writeShareState } from '../../protocol/queues/share-peer-apis.ts'
import { PeerRequestBatcher } from '../cluster/peer-request-batcher.ts'
import {
  findCoordinatorTopic,
  GROUP_COORDINATOR_TOPIC,
  partitionForCoordinatorKey,
} from '../coordinator-runtime/coordinator-topic.ts'

/** Beyond the coordinator's own timeout, so that its error, which names the cause, arrives first. */
const TIMEOUT_MARGIN_MS = 1_000

export interface SharePartitionId extends TopicPartition {
  readonly groupId: string
}

export type ShareStateWrite = RequestOf<typeof writeShareState>['writes'][number]

export interface ShareStateClientOptions {
  readonly newestImage: () => ClusterImage
  readonly connect: (brokerId: NodeId) => Promise<RequestChannel>
  readonly commitTimeoutMs: number
}

export class ShareStateClient {
  readonly #options: ShareStateClientOptions
  readonly #timeoutMs: number
  readonly #writes: PeerRequestBatcher<{ readonly write: ShareStateWrite; policy: QueuePolicy | null }>
  #loadCount = 0

  constructor(options: ShareStateClientOptions) {
    const timeoutMs = options.commitTimeoutMs + TIMEOUT_MARGIN_MS
    this.#options = options
    this.#timeoutMs = timeoutMs
    this.#writes = new PeerRequestBatcher(
      async (brokerId, items) => {
        const connection = await options.connect(brokerId)
        const writes = items.map(({ write }) => write)
        const { results } = (await connection.request(writeShareState, { writes }, { timeoutMs })).body
        for (const [index, item] of items.entries()) item.policy = results[index]?.policy ?? null
        return results.map(({ error }) => error)
      },
      { sizeOf: ({ write }) => write.state?.snapshot.length ?? 0, maxBytes: HEADER_MAX_BYTES / 2 },
    )
  }

  async load(id: SharePartitionId, leaderEpoch: LeaderEpoch): Promise<ResponseOf<typeof loadShareState>> {
    const connection = await this.#options.connect(this.#coordinatorOf(id.groupId))
    const request = { ...id, leaderEpoch, sequence: ++this.#loadCount }
    return (await connection.request(loadShareState, request, { timeoutMs: this.#timeoutMs })).body
  }

  /** Resolves to the group's current policy once the write is committed. */
  async write(write: ShareStateWrite): Promise<QueuePolicy> {
    const item = { write, policy: null as QueuePolicy | null }
    await this.#writes.send(this.#coordinatorOf(write.groupId), item)
    if (item.policy === null) throw new VltavaError('PROTOCOL_VIOLATION', 'The coordinator sent no policy.')
    return item.policy
  }

  #coordinatorOf(groupId: string): NodeId {
    const partitions =
      findCoordinatorTopic(this.#options.newestImage(), GROUP_COORDINATOR_TOPIC)?.partitions ?? []
    const leader = partitions[partitionForCoordinatorKey(groupId, partitions.length)]?.leader ?? null
    if (leader !== null) return leader
    throw new VltavaError(
      'COORDINATOR_NOT_AVAILABLE',
      `The partition of ${OFFSETS_TOPIC} that stores group ${groupId} does not exist yet, or has no leader.`,
    )
  }
}
