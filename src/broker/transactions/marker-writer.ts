// Appends transaction markers to the partitions that this broker leads.
//
// With transaction version 1 (before KIP-890), a producer's transactions share one epoch, so a delayed duplicate of a marker would end the
// producer's next transaction (TX-05). That transaction begins only after another copy of the marker was committed. The committed copy came
// from a newer coordinator, went to a newer leader, or was in a later request. This file checks all three, and so refuses the duplicate.

import { settledWithin } from '../../base/async/waiting.ts'
import { type RequestOf, type ResponseOf, type WireError, wireError } from '../../formats/protocol/api.ts'
import type { writeMarkers } from '../../formats/protocol/peer/transactions.ts'
import type { LeaderAppendResult } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { NodeId, TopicPartition } from '../../model/ids.ts'
import type { TransactionMarker, TransactionVersion } from '../../model/transactions.ts'
import { findCoordinatorTopic, TRANSACTION_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import { toPartitionError } from '../common/partition-error.ts'
import { whenOffsetCommitted } from '../coordinator-runtime/shard-loader.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { GroupCoordinator } from '../groups/group-coordinator.ts'
import type { LeaderRole } from '../partition/leader-role.ts'

type Request = RequestOf<typeof writeMarkers>
export type MarkerRequest = Request['markers'][number]

/** Called right after a marker was appended to a partition that clients write to. */
export type MarkerListener = (
  role: LeaderRole,
  marker: TransactionMarker,
  appended: LeaderAppendResult,
) => void

export class MarkerWriter {
  readonly #context: FeatureContext
  readonly #groups: GroupCoordinator
  readonly #onAppended: MarkerListener
  readonly #latestRequestBySender = new Map<NodeId, Pick<Request, 'brokerEpoch' | 'sequence'>>()

  constructor(context: FeatureContext, groups: GroupCoordinator, onAppended: MarkerListener) {
    this.#context = context
    this.#groups = groups
    this.#onAppended = onAppended
  }

  async handle(request: Request, senderId: NodeId): Promise<ResponseOf<typeof writeMarkers>> {
    this.#requireInOrder(request, senderId)
    const outcomes = new Map<MarkerRequest, unknown>()
    const writes = request.markers.map(async (marker) => {
      try {
        this.#requireCoordinator(marker)
        this.#requireLeader(marker).checkEpoch(marker.leaderEpoch)
        await this.write(marker, marker, marker.version)
        outcomes.set(marker, null)
      } catch (thrown) {
        outcomes.set(marker, thrown)
      }
    })
    await settledWithin(this.#context.environment.clock, writes, request.timeoutMs)
    return { errors: request.markers.map((marker) => toMarkerError(outcomes.get(marker))) }
  }

  /** Resolves once the marker is committed. It has no timeout, but rejects when the leadership ends. */
  async write(target: TopicPartition, marker: TransactionMarker, version: TransactionVersion): Promise<void> {
    const { newestImage } = this.#context
    const role = this.#requireLeader(target)
    if (role.isInternal) {
      if (target.topicId !== newestImage().topicIds.get(OFFSETS_TOPIC))
        throw new VltavaError('INVALID_TOPIC', 'The topic is internal, and takes no transactions.')
      return await this.#groups.writeMarker(target.partition, marker, version)
    }
    const appended = role.appendMarker(marker, version)
    this.#onAppended(role, marker, appended)
    await appended.written
    if (!(await whenOffsetCommitted(role, appended.endOffset)))
      throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
  }

  #requireLeader({ topicId, partition }: TopicPartition): LeaderRole {
    const { registry } = this.#context
    return registry.require(registry.keyOf(topicId, partition), 'write').requireLeader()
  }

  /**
   * Also refuses a coordinator that is newer than this broker's metadata. Otherwise this broker could go on to verify a late batch
   * with the deposed coordinator, for which the transaction is still open.
   */
  #requireCoordinator({ coordinatorPartition, coordinatorEpoch }: MarkerRequest): void {
    const topic = findCoordinatorTopic(this.#context.newestImage(), TRANSACTION_COORDINATOR_TOPIC)
    const knownEpoch = topic?.partitions[coordinatorPartition]?.leaderEpoch ?? -1
    if (coordinatorEpoch < knownEpoch) throw new VltavaError('TRANSACTION_COORDINATOR_FENCED')
    if (coordinatorEpoch > knownEpoch)
      throw new VltavaError(
        'UNKNOWN_LEADER_EPOCH',
        'The leader has not learned of this coordinator from the controller yet.',
      )
  }

  #requireInOrder({ brokerEpoch, sequence }: Request, senderId: NodeId): void {
    const latest = this.#latestRequestBySender.get(senderId)
    const isOvertaken =
      latest !== undefined &&
      (brokerEpoch === latest.brokerEpoch ? sequence <= latest.sequence : brokerEpoch < latest.brokerEpoch)
    if (isOvertaken)
      throw new VltavaError('OPERATION_NOT_ATTEMPTED', 'A later request has overtaken these markers.')
    this.#latestRequestBySender.set(senderId, { brokerEpoch, sequence })
  }
}

/** @param outcome undefined if the write has not ended, null if it succeeded, and otherwise what it threw */
function toMarkerError(outcome: unknown): WireError | null {
  if (outcome === undefined)
    return wireError('REQUEST_TIMED_OUT', 'The in-sync replicas did not store the marker in time.')
  return outcome === null ? null : toPartitionError(outcome)
}
