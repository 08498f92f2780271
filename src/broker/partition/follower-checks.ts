// How the leaders on this broker keep an eye on their followers. `FollowerLivenessTracker` knows when each follower was last heard,
// `LagCheck` lets the leaders act on the time that has passed, and `FollowerNotifier` calls for a follower that has never fetched.

import { setTimerAfterIo } from '../../base/async/deadlines.ts'
import {
  type Clock,
  RUNNING_TIME_TICK_MS,
  RunningTime,
  type Timer,
  untilNextTickMs,
} from '../../base/clock.ts'
import type { FollowerHealth } from '../../core/replication/isr.ts'
import { highWatermarkNotification } from '../../formats/protocol/peer/replication.ts'
import {
  type LeaderEpoch,
  type NodeId,
  type PartitionKey,
  partitionKey,
  type TopicPartition,
} from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { DiskFault } from '../../model/vitals.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import type { PeerProber } from '../cluster/peer-prober.ts'
import type { BrokerSettings } from '../common/broker-environment.ts'

/** A follower counts as down after this much silence, or a multiple of replica.fetch.wait.max.ms if that is longer. */
const SILENCE_UNTIL_DOWN_MIN_MS = 2_000
const FETCH_WAIT_TIMEOUT_FACTOR = 3
/** The leader checks whether a follower is reachable once it has sent nothing for this long plus replica.fetch.wait.max.ms. */
const SILENCE_BEFORE_PROBE_MS = 500

/** What each fetch and notification of a follower says about its disk. */
export interface FollowerDisk {
  readonly diskFull: boolean
  readonly diskFault?: DiskFault | undefined
}

interface FollowerLiveness extends FollowerDisk {
  readonly lastHeardAtMs: number
}

/**
 * Tells the leaders on this broker how long each follower has been silent, and in what state its disk is. Any fetch or notification from a
 * follower shows that it is alive for all partitions. A long stall of this process does not count in full as silence, because the followers
 * are not to blame for it.
 */
export class FollowerLivenessTracker implements FollowerHealth {
  readonly #settings: BrokerSettings
  readonly #prober: PeerProber
  readonly #onNewDiskFault: () => void
  readonly #livenessByFollower = new Map<NodeId, FollowerLiveness>()
  readonly #time: RunningTime

  constructor({ environment, settings }: BrokerContext, prober: PeerProber, onNewDiskFault: () => void) {
    this.#settings = settings
    this.#prober = prober
    this.#onNewDiskFault = onNewDiskFault
    this.#time = new RunningTime(environment.clock)
  }

  get silenceUntilDownMs(): number {
    return Math.max(
      SILENCE_UNTIL_DOWN_MIN_MS,
      FETCH_WAIT_TIMEOUT_FACTOR * this.#settings.replicaFetchWaitMaxMs,
    )
  }

  recordHeardFrom(replicaId: NodeId, { diskFull, diskFault }: FollowerDisk): void {
    const isNewFault = diskFault !== undefined && diskFault !== this.diskFault(replicaId)
    this.#livenessByFollower.set(replicaId, { lastHeardAtMs: this.#time.nowMs, diskFull, diskFault })
    if (isNewFault) this.#onNewDiskFault()
  }

  /** Call it several times a second, after pending socket input has been read. */
  tick(): void {
    this.#time.tick()
  }

  silentMs(replicaId: NodeId): number {
    const liveness = this.#livenessByFollower.get(replicaId)
    return liveness === undefined ? Number.POSITIVE_INFINITY : this.#time.nowMs - liveness.lastHeardAtMs
  }

  isDiskFull(replicaId: NodeId): boolean {
    return this.#livenessByFollower.get(replicaId)?.diskFull ?? false
  }

  /** An old report does not count: a broker that has fetched nothing from this one for a while may have recovered since. */
  diskFault(replicaId: NodeId): DiskFault | undefined {
    const fault = this.#livenessByFollower.get(replicaId)?.diskFault
    return fault !== undefined && this.silentMs(replicaId) <= this.silenceUntilDownMs ? fault : undefined
  }

  /** Call it with the followers that hold back the high watermark. If one has sent nothing for too long, the peers are probed. */
  reportIfAnySilent(replicaIds: readonly NodeId[]): void {
    const suspiciousMs = this.#settings.replicaFetchWaitMaxMs + SILENCE_BEFORE_PROBE_MS
    if (replicaIds.some((replicaId) => this.silentMs(replicaId) > suspiciousMs)) this.#prober.start()
  }
}

/** One in this many checks covers all partitions, even idle ones, in case a call to `tickUntilIdle` was missed. */
const CHECKS_PER_FULL_CHECK = 20

export interface Tickable {
  tick(): void
  /** Whether `tick` would change nothing. Code that makes this false must call `tickUntilIdle`. */
  readonly isIdle: boolean
}

/**
 * Periodically ticks the partitions whose state depends on time: a follower may lag for too long, a rejected ISR change may be retried, or
 * a follower's leader may be silent while consumers wait. Idle partitions cost nothing.
 */
export class LagCheck {
  readonly #clock: Clock
  readonly #allPartitions: () => Iterable<Tickable>
  readonly #onBeforeCheck: () => void
  readonly #nonIdlePartitions = new Set<Tickable>()
  readonly #time: RunningTime
  #checkCount = 0
  #hasSkippedCheck = false
  #timer: Timer | null = null

  constructor(clock: Clock, allPartitions: () => Iterable<Tickable>, onBeforeCheck: () => void = () => {}) {
    this.#clock = clock
    this.#time = new RunningTime(clock)
    this.#allPartitions = allPartitions
    this.#onBeforeCheck = onBeforeCheck
  }

  tickUntilIdle(partition: Tickable): void {
    this.#nonIdlePartitions.add(partition)
  }

  start(): void {
    this.#check()
  }

  stop(): void {
    this.#timer?.cancel()
  }

  checkAllNow(): void {
    this.#tickPartitions(true)
  }

  #tickPartitions(isFull: boolean): void {
    for (const partition of isFull ? this.#allPartitions() : this.#nonIdlePartitions) {
      partition.tick()
      if (partition.isIdle) this.#nonIdlePartitions.delete(partition)
      else if (isFull) this.#nonIdlePartitions.add(partition)
    }
  }

  #check(): void {
    // The followers may have paused together with this process, so one check is skipped, but never two in a row.
    const hasProcessPaused = this.#time.tick()
    this.#hasSkippedCheck = hasProcessPaused && !this.#hasSkippedCheck
    this.#onBeforeCheck()
    if (!this.#hasSkippedCheck) this.#tickPartitions(this.#checkCount++ % CHECKS_PER_FULL_CHECK === 0)
    const delayMs = untilNextTickMs(this.#clock.monotonicMs(), RUNNING_TIME_TICK_MS)
    // The timer fires after pending I/O, so that a local event loop stall does not look like follower lag.
    this.#timer = setTimerAfterIo(this.#clock, delayMs, () => this.#check())
  }
}

interface PartitionAwaitingFollower extends TopicPartition {
  readonly leaderEpoch: LeaderEpoch
}

/**
 * Notifies a follower that a commit is waiting for its first fetch of a partition. The follower may have thousands of logs to create, and
 * cannot otherwise know which one a producer needs. The message is a high watermark notification with offset 0, which a follower ignores if
 * it already has the log.
 */
export class FollowerNotifier {
  readonly #context: BrokerContext
  /** Notifications are batched until the connection to the follower has opened or failed. */
  readonly #pendingByFollower = new Map<NodeId, Map<PartitionKey, PartitionAwaitingFollower>>()

  constructor(context: BrokerContext) {
    this.#context = context
  }

  /** The notification may be lost; the leader repeats it while a commit waits for the follower. */
  notify(followerId: NodeId, awaited: PartitionAwaitingFollower): void {
    const unsent = this.#pendingByFollower.get(followerId) ?? this.#startBatch(followerId)
    if (unsent.size < PARTITIONS_PER_REQUEST_MAX)
      unsent.set(partitionKey(awaited.topicId, awaited.partition), awaited)
  }

  #startBatch(followerId: NodeId): Map<PartitionKey, PartitionAwaitingFollower> {
    const { environment, peers } = this.#context
    const unsent = new Map<PartitionKey, PartitionAwaitingFollower>()
    this.#pendingByFollower.set(followerId, unsent)
    environment.clock.afterPendingIo(() => {
      peers
        .connect(followerId)
        .finally(() => this.#pendingByFollower.delete(followerId))
        .then((connection) => {
          const partitions = [...unsent.values()].map((awaited) => ({ ...awaited, highWatermark: 0 }))
          connection.notify(highWatermarkNotification, { partitions })
        })
        .catch(() => {})
    })
    return unsent
  }
}
