// Takes a *cut*: one end offset for each partition, chosen so that no transaction is split. A backup ends at a cut, and so does the state
// that a standby (a node for disaster recovery) can restore. The steps are (docs/adr/0063-a-backup-is-one-cut.md):
//
// 1. Every transaction coordinator starts a hold: it sends no new commit or abort markers, and finishes those in flight.
// 2. The leaders of `__consumer_offsets` report their high watermarks, then those of the topic of timers (delayed records), and then all
//    others. So no committed offset is ahead of its data.
// 3. The coordinators end their holds, and confirm that the holds had not expired. A hold has a time limit, called its lease.
// 4. The quorum confirms that no leader was deposed, and that no partition was missed.
//
// A backup leaves out the partitions that have had no leader for a while, and is then partial.

import type { TaskScope } from '../../base/async/task-scope.ts'
import { groupBy } from '../../base/collections.ts'
import { type ClusterImage, partitionOf, type TopicImage } from '../../core/metadata/cluster-image.ts'
import { requireNoRestoreInProgress } from '../../core/metadata/object-storage/decide-backup.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import {
  cutPartitions,
  holdMarkers,
  MARKER_LEASE_MAX_MS,
  MARKER_LONG_LEASE_MAX_MS,
  releaseMarkers,
} from '../../formats/protocol/peer/backups.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import {
  type LeaderEpoch,
  type NodeId,
  type PartitionKey,
  partitionKey,
  type TopicPartition,
} from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { PartitionCut } from '../../model/object-storage/backup-partition.ts'
import { newBackupToken } from '../../model/object-storage/backup-state.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import { PEER_TIMEOUT } from './cut-feature.ts'

/** The first lease is short, because transactions wait for its end if this broker dies. It doubles whenever a cut needs more time. */
const FIRST_LEASE_MS = 1_000
/** After a hold, the next attempt waits for this multiple of the hold's duration, so that transactions can make progress. */
const PAUSE_PER_HOLD = 10
const PAUSE_CHECK_INTERVAL_MS = 500

export interface AssignedPartition extends TopicPartition {
  readonly key: PartitionKey
  readonly topic: TopicImage
  readonly leader: NodeId | null
  readonly leaderEpoch: LeaderEpoch
}

interface Leadership extends AssignedPartition {
  readonly leader: NodeId
}

export interface CutPartition extends Leadership {
  readonly cut: PartitionCut
}

export interface ClusterCut {
  /** The metadata image from after the cut. */
  readonly image: ClusterImage
  /** The metadata image from before the cut, so its remote logs include no upload that happened after the cut. */
  readonly imageBefore: ClusterImage
  readonly atMs: number
  /** When the cut began, by this broker's monotonic clock. The cut has everything that was acknowledged until then. */
  readonly beganAtMs: number
  readonly unavailable: readonly AssignedPartition[]
  /** All other partitions of the image, except those of `__transaction_state`. */
  readonly partitions: readonly CutPartition[]
}

/** Decides when a cut goes ahead without a partition. */
export interface OutagePolicy {
  /** Notes that the partition has no leader that is ready. Returns true to leave it out of the cut, and false to fail this attempt. */
  noteUnavailable(key: PartitionKey): boolean
  noteAvailable(key: PartitionKey): void
}

export class ClusterCutter {
  readonly #context: FeatureContext
  readonly #outages: OutagePolicy
  readonly #tasks: TaskScope
  #leaseMs = FIRST_LEASE_MS
  /** `image` is the metadata at the start of the latest hold. */
  #lastHold: { readonly image: ClusterImage; readonly pausesUntilMs: number } | null = null

  constructor(context: FeatureContext, outages: OutagePolicy, tasks: TaskScope) {
    this.#context = context
    this.#outages = outages
    this.#tasks = tasks
  }

  /** Makes one attempt. The error says what was in the way. */
  async cut(): Promise<ClusterCut> {
    const { environment, freshImage } = this.#context
    const { clock } = environment
    await this.#pauseAfterHold()
    const before = await freshImage()
    requireNoRestoreInProgress(before)
    const omitted = await this.#findUnavailable(before)
    const all = assignedPartitions(before)
      .filter(hasLeader)
      .filter(({ key }) => !omitted.has(key))
    const coordinators = all.filter(({ topic }) => topic.name === TRANSACTIONS_TOPIC)
    const offsets = all.filter(({ topic }) => topic.name === OFFSETS_TOPIC)
    // When a delayed job is due, its record is committed in the target topic first, and its timer is removed afterwards, without a
    // transaction (ADR 107). So the timers are cut before their target topics, or a cut could have neither the timer nor the job.
    const timers = all.filter(({ topic }) => topic.name === TIMERS_TOPIC)
    const others = all.filter(
      ({ topic }) => ![TRANSACTIONS_TOPIC, OFFSETS_TOPIC, TIMERS_TOPIC].includes(topic.name),
    )
    const atMs = Math.max(0, Math.floor(clock.wallMs()))
    const beganAtMs = clock.monotonicMs()
    const partitions = await this.#whileMarkersHeld(coordinators, [...omitted.values()], async () => [
      ...(await this.#noteEnds(before, offsets)),
      ...(await this.#noteEnds(before, timers)),
      ...(await this.#noteEnds(before, others)),
    ])
    const image = await freshImage()
    const changed = assignedPartitions(image).find(
      (now) => partitionOf(before, now)?.leaderEpoch !== now.leaderEpoch,
    )
    if (changed !== undefined)
      throw new VltavaError(
        'FENCED_LEADER_EPOCH',
        `${partitionLabel(changed)} got a new leader during the cut.`,
      )
    const exists = ({ topicId }: TopicPartition): boolean => image.topics.has(topicId)
    return {
      image,
      imageBefore: before,
      atMs,
      beganAtMs,
      partitions: partitions.filter(exists),
      unavailable: [...omitted.values()].filter(exists),
    }
  }

  /** A hold also lasts long if its markers wait for a replica that has failed. Once that replica is out, the pause has no purpose. */
  async #pauseAfterHold(): Promise<void> {
    const { environment, image } = this.#context
    const hold = this.#lastHold
    while (hold !== null && !this.#tasks.isStopped) {
      const leftMs = Math.ceil(hold.pausesUntilMs - environment.clock.monotonicMs())
      if (leftMs <= 0 || hasIsrLostReplica(hold.image, image())) return
      await this.#tasks.sleep(Math.min(leftMs, PAUSE_CHECK_INTERVAL_MS))
    }
  }

  /**
   * Asks all leaders in a trial run, so that no transaction is held for a leader that is not ready. Returns the partitions to leave out of
   * the cut. Throws if the outage policy still wants to wait for an unavailable partition.
   */
  async #findUnavailable(image: ClusterImage): Promise<Map<PartitionKey, AssignedPartition>> {
    const all = assignedPartitions(image)
    const problems = new Map<PartitionKey, string>()
    await this.#askLeaders(
      image,
      { leaderships: all.filter(hasLeader), isTrial: true },
      (_, { unavailable }) => {
        for (const { topicId, partition, problem } of unavailable)
          problems.set(partitionKey(topicId, partition), problem)
      },
    )
    const omitted = new Map<PartitionKey, AssignedPartition>()
    let awaited: string | undefined
    for (const each of all) {
      const problem = each.leader === null ? `${partitionLabel(each)} has no leader.` : problems.get(each.key)
      if (problem === undefined) this.#outages.noteAvailable(each.key)
      else if (this.#outages.noteUnavailable(each.key)) omitted.set(each.key, each)
      else awaited ??= problem
    }
    if (awaited !== undefined) throw new VltavaError('LEADER_NOT_AVAILABLE', awaited)
    return omitted
  }

  /**
   * Runs `work` while the transaction coordinators hold their markers: steps 1 and 3. Throws if a hold has expired before its release.
   * The request has the lease twice: a broker of 0.6.0 refuses a `leaseMs` above its limit, so `longLeaseMs` has the full length.
   * @param unavailable the partitions that the cut leaves out. A hold does not wait for their markers.
   */
  async #whileMarkersHeld<T>(
    coordinators: readonly Leadership[],
    unavailable: readonly AssignedPartition[],
    work: () => Promise<T>,
  ): Promise<T> {
    const context = this.#context
    const { clock, random } = context.environment
    const brokers = [...groupBy(coordinators, ({ leader }) => leader)]
    const holdId = newBackupToken(random)
    const leaseMs = this.#leaseMs
    const image = context.image()
    const startedMs = clock.monotonicMs()
    const lease = { holdId, leaseMs: Math.min(leaseMs, MARKER_LEASE_MAX_MS), longLeaseMs: leaseMs }
    const timeoutMs = PEER_TIMEOUT.timeoutMs + leaseMs - lease.leaseMs
    const omitted = unavailable.slice(0, PARTITIONS_PER_REQUEST_MAX)
    const holds = brokers.map(([brokerId, partitions]) =>
      context.peers.toBroker(brokerId, holdMarkers, { ...lease, partitions, omitted }, { timeoutMs }),
    )
    // Release the holds even if a hold or the work has failed. That failure is thrown afterwards.
    const [outcome] = await Promise.allSettled([Promise.all(holds).then(work)])
    const releases = await Promise.allSettled(
      brokers.map(([brokerId]) => context.peers.toBroker(brokerId, releaseMarkers, { holdId }, PEER_TIMEOUT)),
    )
    const heldMs = brokers.length === 0 ? 0 : Math.min(leaseMs, clock.monotonicMs() - startedMs)
    this.#lastHold = { image, pausesUntilMs: clock.monotonicMs() + PAUSE_PER_HOLD * heldMs }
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

  /** Step 2: asks the leaders for the offset at which the cut ends in each of these partitions. */
  async #noteEnds(image: ClusterImage, leaderships: readonly Leadership[]): Promise<CutPartition[]> {
    const noted: CutPartition[] = []
    await this.#askLeaders(image, { leaderships, isTrial: false }, (partitions, { cuts }) => {
      for (const [i, partition] of partitions.entries()) noted.push({ ...partition, cut: cuts[i]! })
    })
    return noted
  }

  async #askLeaders(
    { metadataOffset }: ClusterImage,
    { leaderships, isTrial }: { readonly leaderships: readonly Leadership[]; readonly isTrial: boolean },
    onResponse: (partitions: readonly Leadership[], response: ResponseOf<typeof cutPartitions>) => void,
  ): Promise<void> {
    const ask = async ([brokerId, led]: [NodeId, Leadership[]]): Promise<void> => {
      for (let i = 0; i < led.length; i += PARTITIONS_PER_REQUEST_MAX) {
        const partitions = led.slice(i, i + PARTITIONS_PER_REQUEST_MAX)
        const request = { metadataOffset, partitions, isTrial }
        const { body } = await this.#context.peers.toBroker(brokerId, cutPartitions, request, PEER_TIMEOUT)
        onResponse(partitions, body)
      }
    }
    await Promise.all([...groupBy(leaderships, ({ leader }) => leader)].map(ask))
  }
}

export function partitionLabel({ topic, partition }: AssignedPartition): string {
  return `Partition ${partition} of ${topic.name}`
}

function assignedPartitions({ topics }: ClusterImage): AssignedPartition[] {
  return [...topics].flatMap(([topicId, topic]) =>
    topic.partitions.map(({ partition, leader, leaderEpoch }) => ({
      key: partitionKey(topicId, partition),
      topic,
      topicId,
      partition,
      leader,
      leaderEpoch,
    })),
  )
}

function hasIsrLostReplica(before: ClusterImage, now: ClusterImage): boolean {
  return [...before.topics].some(([topicId, topic]) => {
    const later = now.topics.get(topicId) ?? topic
    return (
      later !== topic &&
      topic.partitions.some(({ isr }, i) => isr.some((id) => !later.partitions[i]!.isr.includes(id)))
    )
  })
}

function hasLeader(partition: AssignedPartition): partition is Leadership {
  return partition.leader !== null
}
