// Some offsets are committed without a leader epoch, as by a reset or by kafkajs. The coordinator stores the partition's current epoch with
// them, so that it can rewind the group if an unclean election later loses those records (ADR 97). This file finds that epoch.
//
// This broker's metadata alone is not enough. If it lags behind a clean election, the epoch is too low, and the group would be rewound
// without need. So the epoch is confirmed by a replica that has committed the offset, or else by the controller.
import { settledWithin } from '../../base/async/settled-within.ts'
import type { CommitEpoch } from '../../core/groups/committed-offsets.ts'
import { partitionOf } from '../../core/metadata/cluster-image.ts'
import { type Offset, partitionKey, type TopicPartition } from '../../model/ids.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LogEndLookup } from './log-end-lookup.ts'

const FRESH_METADATA_WAIT_MS = 400

type Position = TopicPartition & { readonly offset: Offset }

export interface FoundEpoch extends CommitEpoch {
  /** False if neither the leader nor the controller responded. The epoch may then be too low, which can repeat records. */
  readonly isConfirmed: boolean
}

type Options = Pick<FeatureContext, 'environment' | 'registry' | 'freshImage'>

export class CommitEpochs {
  readonly #options: Options
  readonly #lookup: LogEndLookup

  constructor(options: Options, lookup: LogEndLookup) {
    this.#options = options
    this.#lookup = lookup
  }

  /**
   * Returns the epoch to store with each position, in their order; -1 for an unknown partition. It checks the local replica first, then
   * asks the partition's leader, and refreshes the metadata if neither confirms the offset. Never rejects.
   */
  async find(positions: readonly Position[]): Promise<FoundEpoch[]> {
    const { environment, registry, freshImage } = this.#options
    const isLocal = positions.map((position) => this.#isCommittedLocally(position))
    const reports = await Promise.all(
      positions.map(async (position, i) => (isLocal[i] ? undefined : await this.#lookup.report(position))),
    )
    const isCommitted = positions.map(
      ({ offset }, i) => isLocal[i] || offset <= (reports[i]?.highWatermark ?? 0),
    )
    let isFresh = false
    if (isCommitted.includes(false)) {
      const refresh = freshImage().then(() => {
        isFresh = true
      })
      await settledWithin(environment.clock, [refresh], FRESH_METADATA_WAIT_MS)
    }
    return positions.map((position, i) => {
      const report = reports[i]
      const knownEpoch = partitionOf(registry.appliedImage, position)?.leaderEpoch ?? -1
      const leaderEpoch = Math.max(knownEpoch, report?.leaderEpoch ?? -1)
      // Only the log end of the current leader counts. An offset beyond it does not refer to that leader's records.
      const isBeyondEnd = report?.leaderEpoch === leaderEpoch && position.offset > report.logEndOffset
      return { leaderEpoch, isBeyondEnd, isConfirmed: isFresh || isCommitted[i]! }
    })
  }

  /**
   * Whether the epoch in this broker's metadata can be used without asking another node. That is so if a replica on this broker has
   * committed the records before the offset, and its log has no newer epoch than the metadata. It is also true for offset 0 and for an
   * unknown partition.
   */
  #isCommittedLocally(position: Position): boolean {
    const { registry } = this.#options
    const { topicId, partition, offset } = position
    const knownEpoch = partitionOf(registry.appliedImage, position)?.leaderEpoch
    if (offset <= 0 || knownEpoch === undefined) return true
    const hosted = registry.find(partitionKey(topicId, partition))
    return !!hosted && offset <= hosted.highWatermark && hosted.log.epochs.latestEpoch <= knownEpoch
  }
}
