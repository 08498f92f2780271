// The states of a group's share partitions, as the coordinator stores them for the partitions' leaders (ADR 60).
//
// A leader loads a state before it delivers jobs, and writes it as it changes. Each load and each reset begins a new state epoch, and a
// write with another epoch is refused. So neither a former leader nor a write from before a reset can overwrite the state.
//
// A write has a whole snapshot or a patch, which is the difference from the previous snapshot (ADR 118). In a queue with a concurrency
// limit or a rate limit, a write also requests permits, each of which allows the leader to deliver one job.
//
// A load and a write each have a `sequence` number, by which a request that arrives after a later one is recognized.
//
// `RetryProgress`, at the end, keeps states that outlive their group.
import { applyPatch } from '../../base/byte-patch.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  type LeaderEpoch,
  type Offset,
  type PartitionKey,
  partitionKey,
  partitionOfKey,
  type TopicId,
  type TopicPartition,
} from '../../model/ids.ts'
import { PARTITIONS_PER_GROUP_MAX, SHARE_SNAPSHOT_MAX_BYTES } from '../../model/limits.ts'
import { hasLimits, type PermitGrant, type PermitReport } from '../../model/queues/permits.ts'
import type { QueueLimits } from '../../model/queues/queue-policy.ts'
import { type ShareState, type ShareStateChange, shareStateAt } from '../../model/queues/share-state.ts'
import type { CoordinatorContext } from './context.ts'
import { HEAP_BYTES_PER_SHARE_PARTITION, requireMemory } from './group-limits.ts'
import type { StoredSharePartition } from './group-records.ts'
import { PermitPool } from './permit-pool.ts'
import { type StoredShareGroup, setOrDelete } from './stored-group.ts'

export interface ShareStateLoad extends TopicPartition {
  readonly leaderEpoch: LeaderEpoch
  readonly sequence: number
  /** For a partition that has no state yet. */
  readonly initialState?: ShareState | null
}

export interface ShareStateWrite extends TopicPartition {
  readonly stateEpoch: number
  readonly sequence: number
  readonly state: ShareStateChange | null
  readonly permits?: PermitReport | undefined
}

export interface GrantedPermits {
  readonly grant?: PermitGrant | undefined
  /** The other partitions whose leaders should write now, to get permits. */
  readonly offered?: readonly PartitionKey[] | undefined
}

export interface ShareReset extends TopicPartition {
  readonly startOffset: Offset
  /** Default: no record from `startOffset` on has been delivered. */
  readonly state?: ShareState
}

/** A partition that was reset to `offset`, and whose state does not have the leader epoch of that offset yet. */
interface UnstampedReset extends TopicPartition {
  readonly offset: Offset
}

/** The `share-patch` records that the log has for one partition. */
interface StoredPatches {
  readonly count: number
  readonly sizeBytes: number
}

/** What a record takes in the log, apart from its patch. */
const PATCH_RECORD_BYTES = 200
/** The most patches that one partition may have. It bounds the tombstones of one write, and the work of a new coordinator. */
const PATCHES_MAX = 512
const NO_PATCHES: StoredPatches = { count: 0, sizeBytes: 0 }
const NEVER_LOADED = { leaderEpoch: -1, loadSequence: -1, state: null, permits: undefined } as const

export class ShareStates {
  readonly #groupId: string
  readonly #partitions: Map<PartitionKey, StoredSharePartition>
  readonly #patches = new Map<PartitionKey, StoredPatches>()
  readonly permitPool: PermitPool
  #memoryBytes = 0

  constructor(groupId: string, stored: StoredShareGroup, ctx: CoordinatorContext) {
    for (const [key, patches] of stored.patches) {
      setOrDelete(stored.partitions, key, stored.partitionAt(key) ?? null)
      // Some stored patches may be outdated. The infinite size makes the next write store a whole snapshot and delete them all.
      this.#patches.set(key, { count: Math.max(...patches.keys()) + 1, sizeBytes: Number.POSITIVE_INFINITY })
    }
    this.permitPool = new PermitPool(stored.partitions, ctx)
    this.#groupId = groupId
    this.#partitions = stored.partitions
    for (const value of this.#partitions.values()) this.#memoryBytes += partitionBytes(value)
  }

  get memoryBytes(): number {
    return this.#memoryBytes
  }

  get(key: PartitionKey): StoredSharePartition | undefined {
    return this.#partitions.get(key)
  }

  /** Fences the earlier writers of the partition. `newStateEpoch` is called only if the load succeeds. */
  load(request: ShareStateLoad, newStateEpoch: () => number, ctx: CoordinatorContext): StoredSharePartition {
    const { topicId, partition, leaderEpoch, sequence } = request
    const key = partitionKey(topicId, partition)
    const before = this.#partitions.get(key) ?? NEVER_LOADED
    if (
      leaderEpoch < before.leaderEpoch ||
      (leaderEpoch === before.leaderEpoch && sequence < before.loadSequence)
    )
      throw new VltavaError(
        'FENCED_LEADER_EPOCH',
        `The state of group ${this.#groupId} in partition ${partition} has been loaded again since, in leader epoch ${before.leaderEpoch}.`,
      )
    this.requireSpaceFor([request], ctx)
    const epochs = { stateEpoch: newStateEpoch(), leaderEpoch, loadSequence: sequence, writeSequence: -1 }
    // Keep the stored permits, because the previous leader can use them until its lease ends. The new leader waits for that before it
    // reports its own.
    const loaded = { ...epochs, state: before.state ?? request.initialState ?? null, permits: before.permits }
    this.#put(request, loaded, ctx)
    return loaded
  }

  /**
   * Stores a leader's change, and returns the permits that it is granted. A null `state` changes no job, and a write that a later one has
   * overtaken changes nothing. It is never refused for lack of memory: the acknowledgements that shrink a state need a write too.
   */
  write(request: ShareStateWrite, limits: QueueLimits, ctx: CoordinatorContext): GrantedPermits {
    const { topicId, partition, stateEpoch, sequence, state } = request
    const key = partitionKey(topicId, partition)
    const before = this.#partitions.get(key)
    if (before?.stateEpoch !== stateEpoch) throw fencedStateError(this.#groupId, request)
    if (sequence <= before.writeSequence) return {}
    const nextState = state === null ? before.state : applyChange(before.state, state)
    const isLimited = hasLimits(limits)
    if (!isLimited) this.permitPool.forget(key)
    const decision =
      isLimited && request.permits ? this.permitPool.report(key, request.permits, limits, ctx) : null
    const after: StoredSharePartition = {
      stateEpoch,
      leaderEpoch: before.leaderEpoch,
      loadSequence: before.loadSequence,
      writeSequence: sequence,
      state: nextState,
      permits: isLimited ? (decision?.stored ?? before.permits) : undefined,
    }
    // A write that changes neither jobs nor permits needs no record. Any other is stored as a patch or as the whole state.
    if (state === null && after.permits === before.permits) this.#partitions.set(key, after)
    else if (state?.isPatch) this.#putPatch(request, after, state.snapshot, ctx)
    else this.#put(request, after, ctx)
    return decision ?? {}
  }

  /** Call `requireSpaceFor` first. */
  reset(resets: readonly ShareReset[], stateEpoch: number, ctx: CoordinatorContext): void {
    for (const reset of resets) {
      const before = this.#partitions.get(partitionKey(reset.topicId, reset.partition)) ?? NEVER_LOADED
      const state = reset.state ?? shareStateAt(reset.startOffset)
      this.#put(reset, { ...before, stateEpoch, writeSequence: -1, state }, ctx)
    }
  }

  /**
   * The resets that were stored without a leader epoch, as release 0.4.0 did. Without that epoch, a leader cannot tell whether an unclean
   * election has replaced the records below the offset, so `stampReset` adds it. A snapshot begins with the epoch, so these states are
   * recognized by their empty snapshot.
   */
  resetsWithoutEpoch(): UnstampedReset[] {
    const resets: UnstampedReset[] = []
    for (const [key, { state }] of this.#partitions)
      if (state?.snapshot.length === 0 && state.endOffset > 0)
        resets.push({ ...partitionOfKey(key), offset: state.endOffset })
    return resets
  }

  /** Adds the leader epoch to the state that a reset stored. Does nothing if the state has changed meanwhile. */
  stampReset(reset: UnstampedReset, leaderEpoch: LeaderEpoch, ctx: CoordinatorContext): void {
    const before = this.#partitions.get(partitionKey(reset.topicId, reset.partition))
    if (before?.state?.snapshot.length === 0 && before.state.endOffset === reset.offset)
      this.#put(reset, { ...before, state: shareStateAt(reset.offset, leaderEpoch) }, ctx)
  }

  requireSpaceFor(partitions: readonly TopicPartition[], ctx: CoordinatorContext): void {
    const keys = new Set(partitions.map(({ topicId, partition }) => partitionKey(topicId, partition)))
    const addedCount = [...keys].filter((key) => !this.#partitions.has(key)).length
    if (this.#partitions.size + addedCount > PARTITIONS_PER_GROUP_MAX)
      throw new VltavaError(
        'GROUP_MAX_SIZE_REACHED',
        `Group ${this.#groupId} may have state for ${PARTITIONS_PER_GROUP_MAX} partitions at most. Divide its topics among several groups.`,
      )
    requireMemory(this.#groupId, addedCount * HEAP_BYTES_PER_SHARE_PARTITION, ctx)
  }

  dropTopics(isDropped: (topicId: TopicId) => boolean, ctx: CoordinatorContext): void {
    for (const key of new Set([...this.#partitions.keys(), ...this.#patches.keys()])) {
      const target = partitionOfKey(key)
      if (isDropped(target.topicId)) this.#put(target, null, ctx)
    }
  }

  /** Stores a patch, or the whole state once the patches would outweigh it. So the log grows by at most twice the size of the patches. */
  #putPatch(
    { topicId, partition }: TopicPartition,
    value: StoredSharePartition,
    patch: Uint8Array,
    ctx: CoordinatorContext,
  ): void {
    const key = partitionKey(topicId, partition)
    const earlier = this.#patches.get(key) ?? NO_PATCHES
    const sizeBytes = earlier.sizeBytes + PATCH_RECORD_BYTES + patch.length
    if (earlier.count >= PATCHES_MAX || sizeBytes > value.state!.snapshot.length) {
      this.#put({ topicId, partition }, value, ctx)
      return
    }
    this.#set(key, value)
    this.#patches.set(key, { count: earlier.count + 1, sizeBytes })
    ctx.records.push({
      type: 'share-patch',
      groupId: this.#groupId,
      topicId,
      partition,
      index: earlier.count,
      value: { ...value, state: { ...value.state!, snapshot: patch } },
    })
  }

  #put(
    { topicId, partition }: TopicPartition,
    value: StoredSharePartition | null,
    { records }: CoordinatorContext,
  ): void {
    const key = partitionKey(topicId, partition)
    this.#set(key, value)
    if (value === null) this.permitPool.forget(key)
    records.push({ type: 'share-partition', groupId: this.#groupId, topicId, partition, value })
    // The tombstones of the patches follow the whole state. If they came first and the log ended there, confirmed changes would be lost.
    const { count } = this.#patches.get(key) ?? NO_PATCHES
    for (let index = 0; index < count; index++)
      records.push({ type: 'share-patch', groupId: this.#groupId, topicId, partition, index, value: null })
    this.#patches.delete(key)
  }

  #set(key: PartitionKey, value: StoredSharePartition | null): void {
    this.#memoryBytes += partitionBytes(value) - partitionBytes(this.#partitions.get(key) ?? null)
    setOrDelete(this.#partitions, key, value)
  }
}

/** Copies the snapshot, so that it does not pin the buffer of its request. */
function applyChange(before: ShareState | null, { isPatch, ...change }: ShareStateChange): ShareState {
  const snapshot = isPatch
    ? before && applyPatch(before.snapshot, change.snapshot, SHARE_SNAPSHOT_MAX_BYTES)
    : new Uint8Array(change.snapshot)
  if (snapshot !== null) return { ...change, acquiredCount: 0, snapshot }
  const detail = 'The patch does not fit the stored state of the share partition. Write the whole state.'
  throw new VltavaError('INVALID_RECORD_STATE', detail)
}

export function fencedStateError(groupId: string, { partition, stateEpoch }: ShareStateWrite): VltavaError {
  return new VltavaError(
    'FENCED_STATE_EPOCH',
    `State epoch ${stateEpoch} of group ${groupId} in partition ${partition} has ended: the state was loaded again, reset or deleted.`,
  )
}

function partitionBytes(value: StoredSharePartition | null): number {
  return value === null ? 0 : HEAP_BYTES_PER_SHARE_PARTITION + (value.state?.snapshot.length ?? 0)
}

/**
 * Remembers how far a deleted or expired group had come in its retry topics. A retry topic is the topic through which replayed dead letters
 * reach only the group that failed them.
 *
 * A new group reads its retry topic from the beginning, so that it misses no replay. Without these entries, the next group or queue of the
 * same name would run the finished replays again.
 *
 * There is one entry for each partition of a retry topic, in the form of a share partition's state. An entry lasts until the next group of
 * the same name takes it over, or its topic is deleted.
 */
export class RetryProgress {
  readonly #groupId: string
  /** Created lazily, because few groups have any. */
  #states: Map<PartitionKey, ShareState> | null

  constructor(groupId: string, stored: Map<PartitionKey, ShareState> | null) {
    this.#groupId = groupId
    this.#states = stored
  }

  get isEmpty(): boolean {
    return !this.#states?.size
  }

  get memoryBytes(): number {
    let bytes = 0
    if (this.#states !== null)
      for (const { snapshot } of this.#states.values())
        bytes += HEAP_BYTES_PER_SHARE_PARTITION + snapshot.length
    return bytes
  }

  get partitions(): readonly TopicPartition[] {
    return Array.from(this.#states?.keys() ?? [], partitionOfKey)
  }

  get({ topicId, partition }: TopicPartition): ShareState | null {
    return this.#states?.get(partitionKey(topicId, partition)) ?? null
  }

  /**
   * Stores an entry, or deletes it if `state` is null. Store it before the old group's progress is deleted, and delete it after the new
   * group's is stored, so that the log has the progress wherever it ends.
   */
  put(
    { topicId, partition }: TopicPartition,
    state: ShareState | null,
    { records }: CoordinatorContext,
  ): void {
    // A state that ends at offset 0 has no progress to remember.
    const value = state?.endOffset === 0 ? null : state
    if (value === this.get({ topicId, partition })) return
    this.#states ??= new Map()
    setOrDelete(this.#states, partitionKey(topicId, partition), value)
    records.push({ type: 'retry-progress', groupId: this.#groupId, topicId, partition, value })
  }

  dropDeletedTopics(ctx: CoordinatorContext): void {
    for (const target of this.partitions)
      if (ctx.catalog.byId(target.topicId) === null) this.put(target, null, ctx)
  }
}
