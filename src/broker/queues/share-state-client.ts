// A partition's leader delivers the jobs of a queue, but the queue's group coordinator stores their state (the share partition). With this
// file the leader loads that state, or begins one, and writes its changes. Writes to the same broker share a request.
//
// Each load begins a new *state epoch*. A write names its epoch, so the coordinator refuses the writes that belong to earlier loads. A
// committed write thus proves that the epoch was current, and gives the leader a *lease*: a short time in which it may deliver jobs.

import { fromWireError, type RequestOf, type ResponseOf } from '../../formats/protocol/api.ts'
import { loadShareState, writeShareState } from '../../formats/protocol/peer/queues.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset, TopicPartition } from '../../model/ids.ts'
import { HEADER_MAX_BYTES } from '../../model/limits.ts'
import type { PermitGrant } from '../../model/queues/permits.ts'
import type { QueuePolicy, QueueStart } from '../../model/queues/queue-policy.ts'
import { GROUP_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import { PeerRequestBatcher, type PeerRequestOptions, type Peers } from '../cluster/peers.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { ListOffsetsHandler } from '../requests/list-offsets.ts'

/** Added to the coordinator's own timeout, so that its error, which names the cause, arrives first. */
const TIMEOUT_MARGIN_MS = 1_000

export interface SharePartitionId extends TopicPartition {
  readonly groupId: string
}

type ShareStateWrite = RequestOf<typeof writeShareState>['writes'][number]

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
  /** Numbers the loads, so that the coordinator can refuse one that a later load of the same leader epoch has overtaken. */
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
    // A check stores nothing. Its `attempts` only reports the delivery attempts that have ended, for the queue's statistics.
    return (await this.write({ ...write, sequence: 0, state: null, isCheck: true })).policy
  }
}

/**
 * Returns the offset at which a queue begins in a partition for which it has no stored state: the log start, the latest offset for its
 * isolation level, or the first record at or after a timestamp.
 * `startsByRecovery` is set if the queue subscribed to the topic before the cluster's last forced recovery. That recovery may have lost the
 * queue's state, and starting at the latest offset would skip the jobs that were sent since. So `atRecovery` asks for the offset at which
 * the log ended right after the recovery, and the queue starts no later than there.
 */
export async function findStartOffset(
  listOffsets: ListOffsetsHandler,
  { id, role }: { readonly id: TopicPartition; readonly role: LeaderRole },
  {
    start,
    startsByRecovery,
  }: { readonly start: QueueStart; readonly startsByRecovery?: boolean | undefined },
  { isolation }: QueuePolicy,
): Promise<Offset> {
  if (start.type === 'beginning') return role.log.logStartOffset
  const target = { ...id, currentLeaderEpoch: role.leaderEpoch }
  // The end is taken first, or a record that arrives between the two lookups would be skipped.
  const end = await listOffsets.findOffset(
    target,
    { type: 'latest', atRecovery: startsByRecovery },
    // A start by time also passes over the records that an open transaction holds back.
    start.type === 'timestamp' ? 'read_uncommitted' : isolation,
  )
  const found =
    start.type === 'timestamp'
      ? await listOffsets.findOffset(target, { ...start, type: 'start-by-time' }, isolation)
      : null
  // The queue starts at `end` if no timestamp was asked for, or no record is that late. With `startsByRecovery`, `end` also caps the offset
  // of a timestamp.
  return found === null || (startsByRecovery && end!.offset < found.offset) ? end!.offset : found.offset
}
