// After an unclean election, new records take the offsets of lost ones, so a committed offset may skip records. A consumer that commits
// leader epochs detects that itself (KIP-320). This file does it for offsets that are committed without an epoch (ADR 97).
//
// The coordinator stamps such an offset with the partition's current epoch. After each election, it compares the offset with the new
// leader's log: in a background sweep, and at the latest before the offset is fetched or overwritten. If the logs have diverged, it rewinds
// the offset, and removes the members that read the topic, so that they rejoin and fetch it again.
//
// A committed offset has two epochs. `leaderEpoch` is the client's, and is -1 if it sent none. `storedInEpoch` is the coordinator's stamp.
// `epochOf` gives the stamp if there is one, and otherwise the client's epoch.
import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { WakeTimer } from '../../base/async/deadlines.ts'
import { NEVER, type TaskLoop } from '../../base/async/task-scope.ts'
import {
  type EpochReport,
  epochOf,
  epochToStore,
  judgeOffset,
  mayRead,
} from '../../core/groups/committed-offsets.ts'
import type { PartitionSet } from '../../core/groups/context.ts'
import type { Group, OffsetCommitRequest, OffsetToCommit } from '../../core/groups/group.ts'
import type { CommittedOffset, NamedPartition } from '../../core/groups/group-records.ts'
import { evictMembers } from '../../core/groups/restored-progress.ts'
import { type ClusterImage, partitionOf } from '../../core/metadata/cluster-image.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, TopicPartition } from '../../model/ids.ts'
import type { CoordinatorShards } from '../coordinator-runtime/coordinator-shards.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { GroupShard } from './group-shard.ts'
import type { CommitEpochs, LogEndLookup } from './log-end-lookup.ts'

const RETRY_MS = 500
/** An offset beyond the log end gets its epoch once the log has reached it, which is checked at this interval. */
const BEYOND_END_RETRY_MS = 30_000
const GROUPS_IN_FLIGHT_MAX = 64
/** A commit waits this long for a new leader to take its role, before the client has to retry. */
const COMMIT_RETRY_DELAYS_MS = [50, 150, 400] as const

interface Target extends TopicPartition {
  /** Whether the consumer neither sends nor validates epochs, and so cannot use one that its predecessor committed. */
  readonly ignoresEpochs?: boolean
  /** The partition's leader epoch as it was found for a commit. It can be newer than the one in this broker's metadata. */
  readonly currentEpoch?: LeaderEpoch | undefined
}

interface StoredOffset extends NamedPartition, TopicPartition {
  readonly committed: CommittedOffset
}

export class OffsetValidator {
  readonly #context: FeatureContext
  readonly #shards: CoordinatorShards<GroupShard>
  readonly #lookup: LogEndLookup
  readonly #epochs: CommitEpochs
  readonly #sweep: TaskLoop
  readonly #sweepTimer: WakeTimer
  /** The latest leader epoch in which each offset was found to be valid. It is not stored, so a new coordinator checks again. */
  readonly #validInEpoch = new WeakMap<CommittedOffset, LeaderEpoch>()
  /**
   * The rewound offsets that no consumer has fetched yet. A commit that names no member must not overwrite one, unless it is a reset.
   * `hadMembers` says whether the rewind removed members. If it did, a fetch counts only while the group has a member again.
   */
  readonly #unfetched = new WeakMap<CommittedOffset, { readonly hadMembers: boolean }>()
  #sweptTopics: ClusterImage['topics'] | null = null

  constructor(
    context: FeatureContext,
    shards: CoordinatorShards<GroupShard>,
    lookup: LogEndLookup,
    epochs: CommitEpochs,
  ) {
    this.#context = context
    this.#shards = shards
    this.#lookup = lookup
    this.#epochs = epochs
    this.#sweep = context.tasks.whenWoken(
      { name: 'offset-validation', onError: { retry: VltavaError, backoff: RETRY_MS } },
      () => this.#validateAll(),
    )
    this.#sweepTimer = context.tasks.own(new WakeTimer(context.environment.clock, () => this.#sweep.wake()))
  }

  onMetadataImageApplied(): void {
    const { registry } = this.#context
    const before = this.#sweptTopics
    this.#sweptTopics = this.#shards.size === 0 ? null : registry.appliedImage.topics
    if (this.#sweptTopics !== null && hasNewLeaderEpoch(before, this.#sweptTopics)) this.#sweep.wake()
  }

  /**
   * Validates the offsets that are about to be fetched. It does not wait for a leader that does not respond: if an offset is rewound later,
   * its consumer has to rejoin.
   */
  async beforeFetch(groupId: string, requested: PartitionSet | null, ignoresEpochs: boolean): Promise<void> {
    const group = this.#shards.forKey(groupId).find(groupId)
    if (group === undefined) return
    const targets =
      requested?.flatMap(({ topicId, partitions }) =>
        partitions.map((partition) => ({ topicId, partition, ignoresEpochs })),
      ) ?? withoutClientEpoch(group)
    await this.#validate(groupId, this.#comparable(groupId, targets))
    if (requested === null) return
    for (const target of targets) {
      const committed = this.#stored(groupId, target)?.committed
      if (committed && (group.activeMembership.size > 0 || !this.#unfetched.get(committed)?.hadMembers))
        this.#unfetched.delete(committed)
    }
  }

  /** False for the usual commit, which has epochs and replaces offsets that had them. */
  isNeededFor(groupId: string, { positions }: OffsetCommitRequest): boolean {
    return positions.some(
      (entry) => entry.leaderEpoch < 0 || this.#stored(groupId, entry)?.committed.leaderEpoch === -1,
    )
  }

  /**
   * Returns the commit with an epoch for each offset. The offsets that it replaces are validated first, because their consumer may have
   * read on after an unclean election without noticing. The rewind then removes that member, so its commit fails.
   */
  async prepareCommit(
    groupId: string,
    request: OffsetCommitRequest,
    isTransactional: boolean,
  ): Promise<OffsetCommitRequest> {
    // For each offset, this finds the partition's current leader epoch, and whether the offset is beyond the log's end. If `isConfirmed` is
    // false, neither a replica nor the controller has vouched for that epoch, so it may be too low.
    const found = await this.#epochs.find(request.positions)
    // A plain commit that names no member is a reset. It does not continue from the old offset, so that one needs no validation.
    const isReset = request.member === null && !isTransactional
    const targets = request.positions.map((entry, i) => ({
      ...entry,
      ignoresEpochs: entry.leaderEpoch < 0,
      currentEpoch: found[i]!.leaderEpoch,
    }))
    if (isTransactional && targets.some(({ ignoresEpochs }, i) => ignoresEpochs && !found[i]!.isConfirmed))
      throw noLeaderError(groupId)
    if (!isReset) await this.#requireValid(groupId, targets)
    const positions = request.positions.map((entry, i): OffsetToCommit => {
      if (entry.leaderEpoch >= 0 || entry.offset < 0) return entry
      const previous = isReset ? undefined : this.#stored(groupId, entry)
      if (request.member === null && previous && this.#unfetched.has(previous.committed))
        throw rewoundError(groupId, previous)
      return { ...entry, storedInEpoch: epochToStore(found[i]!, previous?.committed) }
    })
    if (found.some(({ isBeyondEnd }) => isBeyondEnd)) this.#sweepSoon()
    return { ...request, positions }
  }

  #sweepSoon(): void {
    const { tasks, environment } = this.#context
    if (!tasks.isStopped) this.#sweepTimer.arm(environment.clock.monotonicMs() + RETRY_MS)
  }

  async #requireValid(groupId: string, targets: readonly Target[]): Promise<void> {
    const left = (): StoredOffset[] => this.#comparable(groupId, targets)
    await this.#validate(groupId, left())
    for (const delayMs of COMMIT_RETRY_DELAYS_MS) {
      if (left().length === 0) return
      await this.#context.tasks.sleep(delayMs)
      await this.#validate(groupId, left())
    }
    if (left().length > 0) throw noLeaderError(groupId)
  }

  /** One sweep over all groups. Resolves to the delay before the next sweep, or NEVER. */
  async #validateAll(): Promise<number> {
    const { tasks } = this.#context
    const shards = this.#shards
    let delayMs = shards.size > 0 && shards.hasUnavailablePartition ? RETRY_MS : NEVER
    const groups = [...shards.active()].flatMap((shard) => [...shard.groups])
    await forEachConcurrently(groups, GROUPS_IN_FLIGHT_MAX, async (group) => {
      if (tasks.isStopped) return
      const { groupId } = group
      try {
        const queueMs = await this.#stampQueue(group)
        const offsets = this.#unvalidated(groupId, withoutClientEpoch(group))
        const groupMs = await this.#validate(groupId, offsets, { isSweep: true })
        delayMs = Math.min(delayMs, queueMs, groupMs)
      } catch (error) {
        // The shard has ended or cannot write, which must not hold up the other shards.
        if (!(error instanceof VltavaError)) throw error
        delayMs = RETRY_MS
      }
    })
    return delayMs
  }

  /**
   * Gives a leader epoch to the offsets to which a queue was reset, if release 0.4.0 stored them without one. The partition's leader
   * validates those itself. Resolves to the delay before another attempt, or NEVER.
   */
  async #stampQueue({ groupId, share }: Group): Promise<number> {
    const resets = share?.states.resetsWithoutEpoch() ?? []
    if (resets.length === 0) return NEVER
    const found = await this.#epochs.find(resets)
    await this.#shards.forKey(groupId).applyIfWritable(groupId, (group, ctx) => {
      for (const [i, { leaderEpoch, isConfirmed }] of found.entries())
        if (isConfirmed && leaderEpoch >= 0) group.share?.states.stampReset(resets[i]!, leaderEpoch, ctx)
    })
    return found.every(({ isConfirmed }) => isConfirmed) ? NEVER : RETRY_MS
  }

  #stored(groupId: string, { topicId, partition }: TopicPartition): StoredOffset | undefined {
    const { registry } = this.#context
    const topic = registry.appliedImage.topics.get(topicId)?.name ?? ''
    const committed = this.#shards.forKey(groupId).find(groupId)?.offsets.get(topic, partition)
    return committed?.topicId === topicId ? { topic, topicId, partition, committed } : undefined
  }

  /** The offsets that are due for validation. It leaves out partitions without a leader, because they get no new records. */
  #unvalidated(groupId: string, targets: readonly Target[]): StoredOffset[] {
    const { registry } = this.#context
    const hasClassicMembers = (this.#shards.forKey(groupId).find(groupId)?.classic?.size ?? 0) > 0
    const found = new Map<CommittedOffset, StoredOffset>()
    for (const target of targets) {
      const stored = this.#stored(groupId, target)
      const image = partitionOf(registry.appliedImage, target)
      if (stored === undefined || image === null || image.leader === null) continue
      const { committed } = stored
      // Leave an offset that was committed with an epoch to its consumer, which reports a loss to its application. The exception is a
      // classic member that ignores epochs, and has taken the offset over.
      if (committed.leaderEpoch >= 0 && !(target.ignoresEpochs && hasClassicMembers)) continue
      const validInEpoch = this.#validInEpoch.get(committed) ?? epochOf(committed)
      const isAtRisk = committed.offset > 0 || this.#mayHaveReadLostRecords(groupId, stored)
      if (isAtRisk && validInEpoch < Math.max(image.leaderEpoch, target.currentEpoch ?? -1))
        found.set(committed, stored)
    }
    return [...found.values()]
  }

  /**
   * Whether the partition has accepted a loss of committed records, as in an unclean election, since the offset was last valid, and the
   * group has classic members. Those may have read lost records, although the committed offset is still valid. Members of the newer
   * protocols always validate epochs themselves.
   */
  #mayHaveReadLostRecords(groupId: string, stored: StoredOffset): boolean {
    const { registry } = this.#context
    const { committed } = stored
    const validInEpoch = this.#validInEpoch.get(committed) ?? epochOf(committed)
    const lossEpoch = partitionOf(registry.appliedImage, stored)?.acceptedLoss?.leaderEpoch ?? -1
    if (committed.leaderEpoch >= 0 || validInEpoch < 0 || lossEpoch <= validInEpoch) return false
    return (this.#shards.forKey(groupId).find(groupId)?.classic?.size ?? 0) > 0
  }

  /** The due offsets that have an epoch to compare. Those without one are left to the sweep, so that a read needs no write. */
  #comparable(groupId: string, targets: readonly Target[]): StoredOffset[] {
    return this.#unvalidated(groupId, targets).filter(({ committed }) => epochOf(committed) >= 0)
  }

  /** Resolves to the time after which some of the offsets need another attempt. */
  async #validate(
    groupId: string,
    offsets: readonly StoredOffset[],
    { isSweep = false } = {},
  ): Promise<number> {
    const delaysMs = await Promise.all(
      offsets.map(async (stored) => {
        // The leader reports its own epoch, its high watermark, and where the offset's epoch ends in its log; undefined if it is silent.
        const report = await this.#lookup.report(stored, epochOf(stored.committed))
        const isUnchanged = this.#stored(groupId, stored)?.committed === stored.committed
        if (report === undefined || !isUnchanged) return RETRY_MS
        return await this.#actOnReport(groupId, stored, { report, isSweep })
      }),
    )
    return delaysMs.reduce((a, b) => Math.min(a, b), NEVER)
  }

  /**
   * Whether the sweep should postpone a rewind. A leader on a rolled-back disk is replaced once a longer log returns (ADR 92), and a rewind
   * would then repeat records. So an idle group keeps its offset until the loss is final: it was accepted, the leader has committed new
   * records, or all replicas are in sync.
   */
  #awaitsLongerLog(groupId: string, stored: StoredOffset): boolean {
    const { registry } = this.#context
    const image = partitionOf(registry.appliedImage, stored)!
    return (
      this.#shards.forKey(groupId).find(groupId)?.activeMembership.size === 0 &&
      (image.acceptedLoss?.leaderEpoch ?? -1) <= epochOf(stored.committed) &&
      image.isr.length < image.replicas.length - image.observers.length
    )
  }

  /**
   * Acts on the leader's report about one offset, and resolves to the delay before another attempt, or NEVER if the offset is settled.
   * An offset with an epoch is `valid` if the leader's log of that epoch reaches it, and otherwise needs a `rewind` to the end of that
   * epoch. The verdict is `unknown` while the leader has no later epoch. An offset without an epoch gets the current one (`stamp`), unless
   * it is above the high watermark (`beyond-end`).
   */
  async #actOnReport(
    groupId: string,
    stored: StoredOffset,
    { report, isSweep }: { readonly report: EpochReport; readonly isSweep: boolean },
  ): Promise<number> {
    const { registry } = this.#context
    const { topic, partition, committed } = stored
    const { leaderEpoch } = report
    // If the epochs differ, the report or the metadata is stale. Only the metadata says whether the election was clean.
    if (leaderEpoch !== partitionOf(registry.appliedImage, stored)?.leaderEpoch) return RETRY_MS
    const verdict = judgeOffset(committed, report)
    const shard = this.#shards.forKey(groupId)
    switch (verdict.kind) {
      case 'unknown':
        return RETRY_MS
      case 'beyond-end':
        return BEYOND_END_RETRY_MS
      case 'valid':
        if (this.#mayHaveReadLostRecords(groupId, stored))
          // The offset stays as it is, but the members are removed, so that they read again from it.
          await this.#rewind(groupId, stored, { ...committed, storedInEpoch: leaderEpoch })
        this.#validInEpoch.set(committed, leaderEpoch)
        return NEVER
      case 'stamp':
        // The write would override the offset of an open transaction.
        if (shard.find(groupId)!.offsets.isUnstable(topic, partition)) return RETRY_MS
        await shard.applyIfWritable(groupId, ({ offsets }, ctx) =>
          offsets.put(stored, { ...committed, storedInEpoch: leaderEpoch }, ctx),
        )
        return NEVER
      case 'rewind': {
        const hasNewRecords = report.highWatermark > verdict.offset
        if (isSweep && !hasNewRecords && this.#awaitsLongerLog(groupId, stored)) return RETRY_MS
        const rewound = { ...committed, offset: verdict.offset, leaderEpoch: -1, storedInEpoch: leaderEpoch }
        await this.#rewind(groupId, stored, rewound)
        return NEVER
      }
    }
  }

  /**
   * Removes the members before it writes the offset. Then no member can overwrite the rewind, whatever part of this survives a failover.
   */
  #rewind(groupId: string, stored: StoredOffset, rewound: CommittedOffset): Promise<void> {
    const { environment } = this.#context
    const { topic, partition, committed } = stored
    return this.#shards.forKey(groupId).changeMembers(groupId, (group, ctx) => {
      const readers = group.activeMembership.memberViews(ctx.catalog).filter((one) => mayRead(one, topic))
      const memberIds = readers.map(({ memberId }) => memberId)
      evictMembers(group, memberIds, ctx, 'the log has lost records that it may have read')
      // A valid offset must not override that of an open transaction, which is validated when it has committed.
      if (rewound.offset === committed.offset && group.offsets.isUnstable(topic, partition)) return
      group.offsets.put(stored, rewound, ctx)
      this.#unfetched.set(rewound, { hadMembers: readers.length > 0 })
      const fields = { groupId, topic, partition, from: committed.offset, to: rewound.offset }
      environment.log.warn('committed-offset-rewound', fields)
    })
  }
}

function withoutClientEpoch({ offsets }: Group): Target[] {
  const targets: Target[] = []
  for (const ofTopic of offsets.byTopic.values())
    for (const [partition, { topicId, leaderEpoch }] of ofTopic)
      if (leaderEpoch < 0) targets.push({ topicId, partition })
  return targets
}

function hasNewLeaderEpoch(before: ClusterImage['topics'] | null, after: ClusterImage['topics']): boolean {
  if (before === after) return false
  for (const { topicId, partitions } of after.values()) {
    const old = before?.get(topicId)?.partitions
    if (old !== partitions && partitions.some(({ leaderEpoch }, i) => leaderEpoch !== old?.[i]?.leaderEpoch))
      return true
  }
  return false
}

/** Every client retries a commit after this code. */
function noLeaderError(groupId: string): VltavaError {
  return new VltavaError(
    'COORDINATOR_LOAD_IN_PROGRESS',
    `The coordinator must compare an offset of group ${groupId} with the log of its partition, whose leader does not respond. Try again.`,
  )
}

/** Refuses a transaction's commit that would overwrite a rewind. The commit names no member, so removing members has not stopped it. */
function rewoundError(groupId: string, { topic, partition, committed }: StoredOffset): VltavaError {
  return new VltavaError(
    'STALE_MEMBER_EPOCH',
    `Partition ${partition} of ${topic} has lost records, so group ${groupId} was rewound to offset ${committed.offset}. Abort the transaction, and consume from the committed offset.`,
  )
}
