// A partition's leader delivers the jobs of a queue, but the queue's group coordinator stores their state (the share partition). With this
// class the leader loads that state and writes its changes. Writes to the same broker share a request.

import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { fromWireError } from '../../formats/protocol/error-schema.ts'
import { loadShareState, writeShareState } from '../../formats/protocol/queues/share-peer-apis.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, TopicPartition } from '../../model/ids.ts'
import { HEADER_MAX_BYTES } from '../../model/limits.ts'
import type { PermitGrant } from '../../model/queues/permits.ts'
import type { QueuePolicy } from '../../model/queues/queue-policy.ts'
import { GROUP_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import { PeerRequestBatcher, type PeerRequestOptions, type Peers } from '../cluster/peers.ts'

/** Added to the coordinator's own timeout, so that its error, which names the cause, arrives first. */
const TIMEOUT_MARGIN_MS = 1_000

export interface SharePartitionId extends TopicPartition {
  readonly groupId: string
}

export type ShareStateWrite = RequestOf<typeof writeShareState>['writes'][number]

export interface ConfirmedWrite {
  /** The queue's current settings. */
  readonly policy: QueuePolicy
  /** For a queue with a concurrency or rate limit: the coordinator's *permits*, each of which lets the leader deliver one job. */
  readonly grant?: PermitGrant | undefined
}

type WriteResult = ResponseOf<typeof writeShareState>['results'][number]

export class ShareStateClient {
  readonly #peers: Peers
  readonly #timeout: PeerRequestOptions
  readonly #writes: PeerRequestBatcher<ShareStateWrite, WriteResult>
  #loadCount = 0

  constructor(peers: Peers, commitTimeoutMs: number) {
    this.#peers = peers
    this.#timeout = { timeoutMs: commitTimeoutMs + TIMEOUT_MARGIN_MS, isAdaptive: true }
    this.#writes = new PeerRequestBatcher({
      send: async (brokerId, writes) =>
        (await peers.toBroker(brokerId, writeShareState, { writes }, this.#timeout)).body.results,
      sizeLimit: { sizeOf: ({ state }) => state?.snapshot.length ?? 0, maxBytes: HEADER_MAX_BYTES / 2 },
    })
  }

  async load(id: SharePartitionId, leaderEpoch: LeaderEpoch): Promise<ResponseOf<typeof loadShareState>> {
    const group = { topic: GROUP_COORDINATOR_TOPIC, key: id.groupId }
    const request = { ...id, leaderEpoch, sequence: ++this.#loadCount }
    return (await this.#peers.toCoordinator(group, loadShareState, request, this.#timeout)).body
  }

  /** Resolves once the write is committed. */
  async write(write: ShareStateWrite): Promise<ConfirmedWrite> {
    const { brokerId } = this.#peers.coordinatorOf(GROUP_COORDINATOR_TOPIC, write.groupId)
    const { error, policy, grant } = await this.#writes.send(brokerId, write)
    if (error !== null) throw fromWireError(error)
    if (policy === null) throw new VltavaError('PROTOCOL_VIOLATION', 'The coordinator sent no policy.')
    return { policy, grant }
  }

  /**
   * Resolves to the queue's policy, and rejects if the state epoch has ended. The coordinator answers from memory, so the answer may be
   * outdated and gives no lease.
   */
  async check(
    write: SharePartitionId & Pick<ShareStateWrite, 'stateEpoch' | 'attempts'>,
  ): Promise<QueuePolicy> {
    return (await this.write({ ...write, sequence: 0, state: null, isCheck: true })).policy
  }
}
