// When a key is erased, which appends an *erasure marker* to its partition and removes the key's earlier records, the copies of its records
// in other topics must go too: dead letters, their replays and job results, all called letters here (ADR 117). Each replica finds out
// whether it has letters, asks the leaders of their source partitions which ones are erased, and rewrites its segments without those. A log
// with objects in the store is not rewritten.
//
// Unlike the LogEraser, it does not wait to collect several erasures, because the erasure marker in the source may expire long before the
// letter. The LogCleaner calls it between compactions.
//
// A replay is the copy by which a dead letter is delivered again. A letter's source is the partition of the original record. To probe a log
// is to sample it for letters.
//
// There are three ways in. `startRound` is the cleaner's regular work, and the only one that rewrites. `findCopies` searches for the status
// of one erasure. `settle` runs before a source's markers are deleted, and makes the next rewrite urgent.

import { agingTimeMs } from '../../base/clock.ts'
import { changedKeys } from '../../base/layered-map.ts'
import {
  type ClusterImage,
  EMPTY_IMAGE,
  hostsPartition,
  partitionOf,
  type TopicImage,
} from '../../core/metadata/cluster-image.ts'
import { isTiered } from '../../core/metadata/settings/topic-configs.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { removeErasedCopies } from '../../formats/protocol/peer/erasure.ts'
import type { RewriteOptions } from '../../io/storage/partition-log/log-compaction.ts'
import { VltavaError } from '../../model/errors.ts'
import { type NodeId, type Offset, partitionKey, type TopicPartition } from '../../model/ids.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import { hasWorkerTopicPrefix } from '../../model/topic-name.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import { type Erasure, LetterLog, LetterSources } from './letter-log.ts'
import { firstLocalOffset, holdsLetters, type LetterTopic } from './stored-letters.ts'

const REQUEST_TIMEOUT_MS = 5_000
/** After the check of a partition, the next check waits for this multiple of the time that it took. */
const PAUSE_FACTOR = 20
/**
 * The budget of rewrites of one partition, which refills within `log.cleaner.erase.max.lag.ms`. There is a limit because each rewrite may
 * roll a segment. It is generous because a letter that waits for a rewrite can be replayed again once its marker has expired.
 */
const REWRITES_PER_LAG_MAX = 48
/** How often a growing topic without letters is probed for them. */
const PROBE_INTERVAL_MS = 10 * 60_000
/** Limits one call of `findCopies`, because the leader that collects an erasure's status waits only a few seconds for each broker. */
const SEARCH_MAX_MS = 1_500
const SEARCH_REQUEST_TIMEOUT_MS = 1_000

interface RoundOptions extends RewriteOptions {
  readonly mayRewrite: () => boolean
}

interface Search {
  /** Asks the leaders of the sources about their markers. `hasFailed` tells whether a request about a topic got no result. */
  readonly sources: LetterSources
  readonly run: RewriteOptions
}

/** Why a source's markers must stay: erased letters are in a log that is not rewritten (`tiered`), or work is left (`scheduled`). */
type MarkerNeed = ResponseOf<typeof removeErasedCopies>['reason']

interface LetterStep {
  readonly partition: Partition
  /** Throws as a compaction does, and then does nothing for `backoffMs`. */
  readonly erase: (backoffMs: number) => Promise<void>
}

interface LetterCopies {
  /** The replicas whose segments or objects have a copy, or may have one. `isChecked` is false if the search has yet to finish. */
  readonly copies: readonly (LetterPartition & { readonly isChecked: boolean })[]
  /** All replicas that hold letters. */
  readonly holders: readonly LetterPartition[]
}

interface ReplicaState {
  /**
   * null until a letter has been seen. Its `check` scans the new letters, or all of them after a new marker in a source, and remembers the
   * erased ones in memory for `planRemoval`. It `isFull` when it remembers so many that its scans wait for a rewrite.
   */
  letters: LetterLog | null
  /** The log end offset at the last probe that found no letter; -1 before such a probe. */
  probedBelow: Offset
  /** No check begins before this time, on the monotonic clock. */
  pausedUntilMs: number
  /** The end of the backoff after a failure, on the monotonic clock. */
  failedUntilMs: number
  /** When the budget of rewrites is full again, in monotonic time plus the time that a test has skipped. */
  refilledAtMs: number
  /** A deletion waits for the next rewrite, which therefore needs no budget. */
  isUrgent: boolean
}

export class LetterEraser {
  readonly replicas: LetterReplicas = new LetterReplicas()
  readonly #context: HostingContext
  /** Asks for a round at once. */
  readonly #onUrgent: () => void
  readonly #states = new WeakMap<Partition, ReplicaState>()

  constructor(context: HostingContext, onUrgent: () => void) {
    this.#context = context
    this.#onUrgent = onUrgent
  }

  /** The work of one round of the cleaner. */
  startRound(run: RoundOptions): LetterStep[] {
    const { registry, peers } = this.#context
    const { clock } = this.#context.environment
    const image = registry.appliedImage
    if (![...image.topics.values()].some(({ configs }) => hasKeyIndex(configs))) return []
    const sources = new LetterSources(peers, image, REQUEST_TIMEOUT_MS)
    return Array.from(registry.hostedPartitions, (partition) => {
      const isStopped = (): boolean => run.isStopped() || partition.isClosed
      const erase = async (backoffMs: number): Promise<void> => {
        const state = this.#stateOf(partition)
        if (clock.monotonicMs() < state.failedUntilMs) return
        await this.#erase(partition, sources, { ...run, isStopped }).catch((thrown: unknown) => {
          state.failedUntilMs = clock.monotonicMs() + backoffMs
          throw thrown
        })
      }
      return { partition, erase }
    })
  }

  /** For a test that is about to skip time. */
  endPauses(): void {
    for (const partition of this.#context.registry.hostedPartitions)
      this.#stateOf(partition).pausedUntilMs = 0
  }

  /**
   * Searches this broker's replicas for letters of one erasure, for its status. It stops after about two seconds, and goes on from there in
   * the next call. The cleaner removes the copies that it finds.
   */
  async findCopies(erasure: Erasure): Promise<LetterCopies> {
    const image = this.#context.registry.appliedImage
    const { sources, run } = this.#startSearch()
    const copies: LetterCopies['copies'][number][] = []
    const holders: LetterPartition[] = []
    for (const hosted of this.#holdersFirst()) {
      const topic = image.topics.get(hosted.topicId)?.name
      if (topic === undefined) continue
      const place = { topicId: hosted.topicId, partition: hosted.partition, topic }
      const result = await this.#search(hosted, erasure, { sources, run }).catch((thrown: unknown) => {
        if (!(thrown instanceof VltavaError)) throw thrown
        return 'unknown'
      })
      if (this.#stateOf(hosted).letters !== null) holders.push(place)
      if (result !== 'none') copies.push({ ...place, isChecked: result === 'found' })
    }
    return { copies, holders }
  }

  /**
   * Checks this broker's letters against the markers of a topic, which are about to be deleted, and has the erased ones removed at once.
   * Resolves to why the markers are still needed, or to null. Like `findCopies`, it goes on in the next call where it has stopped.
   */
  async settle(source: TopicImage): Promise<MarkerNeed> {
    const { sources, run } = this.#startSearch()
    const needs = new Set<MarkerNeed>()
    for (const hosted of this.#holdersFirst())
      try {
        needs.add(await this.#settle(hosted, source, { sources, run }))
      } catch (thrown) {
        if (!(thrown instanceof VltavaError)) throw thrown
        needs.add('scheduled')
      }
    return (['tiered', 'scheduled'] as const).find((need) => needs.has(need)) ?? null
  }

  async #settle(
    partition: Partition,
    { name, topicId }: TopicImage,
    { sources, run }: Search,
  ): Promise<MarkerNeed> {
    const state = this.#stateOf(partition)
    if (!run.isStopped()) await this.#probe(partition)
    const { letters } = state
    if (letters === null) return state.probedBelow < 0 ? 'scheduled' : null
    await letters.check(sources, partition.log.logEndOffset, run)
    const isChecked = await letters.isCheckedFor(name, sources)
    const hasErased = letters.hasErasedFrom(name)
    if (hasErased && !this.#isRewritable(partition)) return 'tiered'
    if (hasErased || letters.isFull) {
      state.isUrgent = true
      this.#onUrgent()
      return 'scheduled'
    }
    return !isChecked || sources.hasFailed(topicId) ? 'scheduled' : null
  }

  /** Replicas with letters come first, or probing the other topics could use up the time of every call. */
  #holdersFirst(): Partition[] {
    const hasLetters = (one: Partition): number => Number(this.#stateOf(one).letters !== null)
    return [...this.#context.registry.hostedPartitions].sort((a, b) => hasLetters(b) - hasLetters(a))
  }

  #startSearch(): Search {
    const { registry, peers, environment } = this.#context
    const { clock } = environment
    const image = registry.appliedImage
    const sources = new LetterSources(peers, image, SEARCH_REQUEST_TIMEOUT_MS)
    const deadlineMs = clock.monotonicMs() + SEARCH_MAX_MS
    const run: RewriteOptions = {
      pause: () => new Promise((resolve) => clock.afterPendingIo(resolve)),
      isStopped: () => clock.monotonicMs() >= deadlineMs,
    }
    return { sources, run }
  }

  /** Uploads rely on segments that never change, and the objects would keep the letters anyway. */
  #isRewritable({ topicId, log }: Partition): boolean {
    const configs = this.#context.registry.appliedImage.topics.get(topicId)?.configs
    return configs !== undefined && !isTiered(configs) && log.remoteRange === null
  }

  /**
   * Whether the replica has a letter of the erasure. A log with letters also counts as `found` if it has records that the search cannot
   * read: deleted ones that are still on the disk, or those that are only in the object store.
   */
  async #search(
    partition: Partition,
    erasure: Erasure,
    { sources, run }: Search,
  ): Promise<'found' | 'none' | 'unknown'> {
    const { log } = partition
    const state = this.#stateOf(partition)
    // A topic that is being written to always has records that were not probed. After the deadline, an earlier probe must do.
    if (!run.isStopped()) await this.#probe(partition)
    if (state.letters === null) return state.probedBelow < 0 ? 'unknown' : 'none'
    const result = await state.letters.findCopies(erasure, sources, run)
    const hasUnreadRecords =
      log.compaction.purgedBelow < log.firstReadableOffset || log.logStartOffset < firstLocalOffset(log)
    return result === 'none' && hasUnreadRecords ? 'found' : result
  }

  /**
   * One step for one replica: unless it is pausing, finds out which letters are erased. Then removes them, if the budget of rewrites allows
   * that, if a deletion waits for it (`isUrgent`), or if the search cannot go on without a removal (`isFull`).
   */
  async #erase(partition: Partition, sources: LetterSources, run: RoundOptions): Promise<void> {
    const { environment, settings } = this.#context
    const { clock } = environment
    const state = this.#stateOf(partition)
    const intervalMs = settings.cleaner.eraseMaxLagMs / REWRITES_PER_LAG_MAX
    const startMs = clock.monotonicMs()
    if (startMs >= state.pausedUntilMs && !run.isStopped())
      try {
        await this.#probe(partition)
        await state.letters?.check(sources, partition.highWatermark, run)
        const pauseMs = PAUSE_FACTOR * (clock.monotonicMs() - startMs)
        // A replica with records but no letters only needs an occasional probe. Any other pauses in proportion to the time of this check.
        // No pause is longer than `intervalMs`.
        const hasOtherRecords = state.letters === null && state.probedBelow > 0
        state.pausedUntilMs = startMs + Math.min(intervalMs, hasOtherRecords ? PROBE_INTERVAL_MS : pauseMs)
      } catch (thrown) {
        // Retention or a truncation has overtaken the scan, which goes on in the next round.
        const code = thrown instanceof VltavaError ? thrown.code : null
        if (code !== 'OFFSET_OUT_OF_RANGE' && code !== 'OFFSET_NOT_AVAILABLE' && !run.isStopped())
          throw thrown
      }
    const nowMs = agingTimeMs(clock)
    // The budget is a token bucket. Each rewrite postpones the time at which the bucket is full again by `intervalMs`, and is within the
    // budget if that time is then at most `eraseMaxLagMs` away.
    const refilledAtMs = Math.max(state.refilledAtMs, nowMs) + intervalMs
    const hasBudget = refilledAtMs - nowMs <= settings.cleaner.eraseMaxLagMs
    const wantsRewrite = hasBudget || state.isUrgent || state.letters?.isFull === true
    if (!wantsRewrite || !run.mayRewrite()) return
    state.isUrgent = false
    if ((await this.#remove(partition, state, run)) && hasBudget) state.refilledAtMs = refilledAtMs
  }

  /** Resolves to whether it has rewritten the partition. */
  async #remove(partition: Partition, state: ReplicaState, run: RewriteOptions): Promise<boolean> {
    const { environment } = this.#context
    const { log, topicId } = partition
    const removal = state.letters?.planRemoval(log.transactions.lastStableOffset(partition.compactableBelow))
    if (!removal || !this.#isRewritable(partition)) return false
    const outcome = await log.compaction.remove(removal, {
      ...run,
      highWatermark: () => partition.highWatermark,
    })
    if (outcome === null) return false
    removal.done()
    const letters = removal.offsets.length
    environment.log.info('letters-erased', { topicId, partition: log.partition, letters, ...outcome })
    return true
  }

  /** Samples the log to find out whether it has letters at all. */
  async #probe(partition: Partition): Promise<void> {
    const { log, topicId } = partition
    const { logEndOffset } = log
    const state = this.#stateOf(partition)
    const topic = this.#context.registry.appliedImage.topics.get(topicId)?.name
    if (state.letters !== null || state.probedBelow === logEndOffset || topic === undefined) return
    const describe = (): LetterTopic => ({ name: topic, hasKeyIndex: partition.keyIndex !== null })
    if (await holdsLetters(describe(), log)) {
      state.letters ??= new LetterLog(log, describe)
      this.replicas.add({ topicId, partition: log.partition, topic })
    } else state.probedBelow = logEndOffset
  }

  #stateOf(partition: Partition): ReplicaState {
    const state = this.#states.get(partition) ?? {
      letters: null,
      probedBelow: -1,
      pausedUntilMs: 0,
      failedUntilMs: 0,
      refilledAtMs: Number.NEGATIVE_INFINITY,
      isUrgent: false,
    }
    this.#states.set(partition, state)
    return state
  }
}

/** Beyond this number the oldest former replicas are forgotten, since their files are the first to be deleted. */
const FORMER_REPLICAS_MAX = 10_000

export interface LetterPartition extends TopicPartition {
  readonly topic: string
}

/**
 * Remembers which of this broker's replicas have held letters (dead letters or their replays), which may be copies of erased records. The
 * files of a deleted or moved replica stay for a while, and nothing on the disk tells them from those of other topics. The status of an
 * erasure uses this list to look for such files.
 */
class LetterReplicas {
  readonly #current = new Map<string, LetterPartition>()
  readonly #former = new Map<string, LetterPartition>()
  #image = EMPTY_IMAGE

  /** The replicas with letters that this broker no longer hosts. */
  get former(): readonly LetterPartition[] {
    return [...this.#former.values()]
  }

  add(replica: LetterPartition): void {
    this.#current.set(keyOf(replica), replica)
  }

  /** Call when a former replica has no files left. */
  forget(replica: LetterPartition): void {
    this.#former.delete(keyOf(replica))
  }

  /**
   * Notes which replicas have left. It also adds those of topics with a default name for letters, because such a topic may be deleted
   * before the cleaner has seen it.
   */
  onImage(image: ClusterImage, nodeId: NodeId): void {
    const isHosted = (replica: TopicPartition): boolean => {
      const partition = partitionOf(image, replica)
      return !!partition && hostsPartition(image, partition, nodeId)
    }
    const before = this.#image
    this.#image = image
    const topicIds =
      before.standbys === image.standbys ? changedKeys(before.topics, image.topics) : image.topics.keys()
    for (const topicId of topicIds) {
      const { name = '', partitions = [] } = image.topics.get(topicId) ?? {}
      for (const partition of hasWorkerTopicPrefix(name) ? partitions : [])
        if (hostsPartition(image, partition, nodeId))
          this.add({ topicId, partition: partition.partition, topic: name })
    }
    for (const [key, replica] of this.#current) {
      if (isHosted(replica)) continue
      this.#current.delete(key)
      this.#former.set(key, replica)
    }
    for (const [key, replica] of this.#former) {
      if (isHosted(replica)) this.add(replica)
      if (this.#current.has(key) || this.#former.size > FORMER_REPLICAS_MAX) this.#former.delete(key)
    }
  }
}

function keyOf({ topicId, partition }: TopicPartition): string {
  return partitionKey(topicId, partition)
}
