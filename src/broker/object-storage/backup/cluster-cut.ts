// Takes one consistent cut through all partitions (docs/adr/0063-a-backup-is-one-cut.md):
//
// 1. Every transaction coordinator holds new markers, and finishes those in flight.
// 2. The leaders of `__consumer_offsets` note their high watermarks, and then all others. So no committed offset is ahead of its data.
// 3. The coordinators go on, and confirm that their holds have lasted.
// 4. The quorum confirms that no leader was deposed, and that no partition was missed.

import { groupBy } from '../../../base/group-by.ts'
import { type ClusterImage, partitionOf, type TopicImage } from '../../../metadata/cluster-image.ts'
import { requireNoRestoreInProgress } from '../../../metadata/tiering/decide-backup.ts'
import { VltavaError } from '../../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../../model/group-names.ts'
import type { LeaderEpoch, NodeId, TopicPartition } from '../../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../../model/limits.ts'
import type { PartitionCut } from '../../../model/tiering/backup-partition.ts'
import { newBackupToken } from '../../../model/tiering/backup-state.ts'
import { TRANSACTIONS_TOPIC } from '../../../model/topic-name.ts'
import {
  cutPartitions,
  holdMarkers,
  MARKER_LEASE_MAX_MS,
  MARKER_LONG_LEASE_MAX_MS,
  releaseMarkers,
} from '../../../protocol/tiering/backup-peer-apis.ts'
import { type BackupContext, PEER_TIMEOUT } from './backup-context.ts'

/** Short, in case this broker dies during the hold. It doubles whenever a cut turns out to need more. */
const FIRST_LEASE_MS = 1_000
/** After a failed cut, transactions run this many times as long as they were held. */
const PAUSE_PER_HOLD = 10

interface Leadership extends TopicPartition {
  readonly topic: TopicImage
  readonly leader: NodeId
  readonly leaderEpoch: LeaderEpoch
}

export interface CutPartition extends Leadership {
  readonly cut: PartitionCut
}

export interface ClusterCut {
  readonly image: ClusterImage
  readonly atMs: number
  /** All partitions of the image, except those of `__transaction_state`. */
  readonly partitions: readonly CutPartition[]
}

export class ClusterCutter {
  readonly #context: BackupContext
  readonly #sleep: (delayMs: number) => Promise<void>
  #leaseMs = FIRST_LEASE_MS
  #nextHoldAtMs = Number.NEGATIVE_INFINITY

  constructor(context: BackupContext, sleep: (delayMs: number) => Promise<void>) {
    this.#context = context
    this.#sleep = sleep
  }

  /** Makes one attempt. The error says what was in the way. */
  async cut(): Promise<ClusterCut> {
    const { environment, freshImage } = this.#context
    const { clock } = environment
    const pauseMs = Math.ceil(this.#nextHoldAtMs - clock.monotonicMs())
    if (pauseMs > 0) await this.#sleep(pauseMs)
    const before = await freshImage()
    requireNoRestoreInProgress(before)
    const all = leadershipsOf(before)
    const coordinators = all.filter(({ topic }) => topic.name === TRANSACTIONS_TOPIC)
    const offsets = all.filter(({ topic }) => topic.name === OFFSETS_TOPIC)
    const others = all.filter(
      ({ topic }) => topic.name !== TRANSACTIONS_TOPIC && topic.name !== OFFSETS_TOPIC,
    )
    // A trial run, so that no transaction is held for a leader that is not ready.
    if (coordinators.length > 0) await this.#noteEnds(before, all)
    const atMs = Math.max(0, Math.floor(clock.wallMs()))
    const partitions = await this.#whileMarkersHeld(coordinators, async () => [
      ...(await this.#noteEnds(before, offsets)),
      ...(await this.#noteEnds(before, others)),
    ])
    const image = await freshImage()
    const changed = leadershipsOf(image).find(
      (now) => partitionOf(before, now)?.leaderEpoch !== now.leaderEpoch,
    )
    if (changed !== undefined)
      throw new VltavaError(
        'FENCED_LEADER_EPOCH',
        `${partitionName(changed)} got a new leader during the cut.`,
      )
    return { image, atMs, partitions: partitions.filter(({ topicId }) => image.topics.has(topicId)) }
  }

  async #whileMarkersHeld<T>(coordinators: readonly Leadership[], work: () => Promise<T>): Promise<T> {
    const context = this.#context
    const { clock, random } = context.environment
    const brokers = [...groupBy(coordinators, ({ leader }) => leader)]
    const holdId = newBackupToken(random)
    const leaseMs = this.#leaseMs
    const startedMs = clock.monotonicMs()
    const lease = { holdId, leaseMs: Math.min(leaseMs, MARKER_LEASE_MAX_MS), longLeaseMs: leaseMs }
    const timeoutMs = PEER_TIMEOUT.timeoutMs + leaseMs - lease.leaseMs
    const holds = brokers.map(([brokerId, partitions]) =>
      context.peers.toBroker(brokerId, holdMarkers, { ...lease, partitions }, { timeoutMs }),
    )
    const [outcome] = await Promise.allSettled([Promise.all(holds).then(work)])
    const releases = await Promise.allSettled(
      brokers.map(([brokerId]) => context.peers.toBroker(brokerId, releaseMarkers, { holdId }, PEER_TIMEOUT)),
    )
    const heldMs = brokers.length === 0 ? 0 : Math.min(leaseMs, clock.monotonicMs() - startedMs)
    this.#nextHoldAtMs = clock.monotonicMs() + PAUSE_PER_HOLD * heldMs
    if (heldMs === leaseMs) this.#leaseMs = Math.min(2 * leaseMs, MARKER_LONG_LEASE_MAX_MS)
    if (outcome.status === 'rejected') throw outcome.reason
    for (const release of releases) {
      if (release.status === 'rejected') throw release.reason
      if (!release.value.body.wasHeld)
        throw new VltavaError(
          'REQUEST_TIMED_OUT',
          `The cut took longer than the ${leaseMs} ms for which transactions wait.`,
        )
    }
    return outcome.value
  }

  async #noteEnds(
    { metadataOffset }: ClusterImage,
    leaderships: readonly Leadership[],
  ): Promise<CutPartition[]> {
    const noteAt = async ([brokerId, led]: [NodeId, Leadership[]]): Promise<CutPartition[]> => {
      const noted: CutPartition[] = []
      while (noted.length < led.length) {
        const partitions = led.slice(noted.length, noted.length + PARTITIONS_PER_REQUEST_MAX)
        const request = { metadataOffset, partitions }
        const { cuts } = (await this.#context.peers.toBroker(brokerId, cutPartitions, request, PEER_TIMEOUT))
          .body
        for (const [i, partition] of partitions.entries()) noted.push({ ...partition, cut: cuts[i]! })
      }
      return noted
    }
    return (await Promise.all([...groupBy(leaderships, ({ leader }) => leader)].map(noteAt))).flat()
  }
}

export function partitionName({ topic, partition }: Pick<Leadership, 'topic' | 'partition'>): string {
  return `Partition ${partition} of ${topic.name}`
}

function leadershipsOf({ topics }: ClusterImage): Leadership[] {
  return [...topics.values()].flatMap((topic) =>
    topic.partitions.map(({ partition, leader, leaderEpoch }) => {
      if (leader === null)
        throw new VltavaError('LEADER_NOT_AVAILABLE', `${partitionName({ topic, partition })} has no leader.`)
      return { topic, topicId: topic.topicId, partition, leader, leaderEpoch }
    }),
  )
}
