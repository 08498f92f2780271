// When a key is erased, the copies of its records in other topics must go too: dead letters, their replays and job results, all called letters here
// (ADR 117). Each replica finds out whether it has letters, asks the leaders of their source partitions which ones are erased, and rewrites
// its segments without those. A log with objects in the store is not rewritten.
//
// Unlike the LogEraser, it does not wait to collect several erasures, because the erasure marker in the source may expire long before the
// letter. The LogCleaner calls it between compactions.
//
// A replay is the copy by which a dead letter is delivered again. A letter's source is the partition of the original record. To probe a log
// is to sample it for letters.
import { agingTimeMs } from '../../base/time-skips.ts'
import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import { isTiered } from '../../core/metadata/settings/topic-configs.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { removeErasedCopies } from '../../formats/protocol/keys/erasure-apis.ts'
import type { RewriteOptions } from '../../io/storage/partition-log/log-compaction.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import type { Peers } from '../cluster/peers.ts'
import type { BrokerEnvironment, CleanerSettings } from '../common/broker-environment.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { type Erasure, LetterLog } from './letter-log.ts'
import { type LetterPartition, LetterReplicas } from './letter-replicas.ts'
import { LetterSources } from './letter-sources.ts'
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

interface LetterEraserOptions {
  readonly environment: Pick<BrokerEnvironment, 'clock' | 'log'>
  readonly settings: Pick<CleanerSettings, 'eraseMaxLagMs'>
  readonly registry: Pick<PartitionRegistry, 'hostedPartitions' | 'appliedImage'>
  readonly peers: Pick<Peers, 'toBroker'>
  /** Asks for a round at once. */
  readonly onUrgent?: () => void
}

interface RoundOptions extends RewriteOptions {
  readonly mayRewrite: () => boolean
}

interface Search {
  readonly sources: LetterSources
  readonly run: RewriteOptions
}

type MarkerNeed = ResponseOf<typeof removeErasedCopies>['reason']

interface LetterStep {
  readonly partition: Partition
  /** Throws as a compaction does, and then does nothing for `backoffMs`. */
  readonly erase: (backoffMs: number) => Promise<void>
}

export interface LetterCopies {
  /** The replicas whose segments or objects have a copy, or may have one. `isChecked` is false if the search has yet to finish. */
  readonly copies: readonly (LetterPartition & { readonly isChecked: boolean })[]
  /** All replicas that hold letters. */
  readonly holders: readonly LetterPartition[]
}

interface ReplicaState {
  /** null until a letter has been seen. */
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
  readonly #options: LetterEraserOptions
  readonly #states = new WeakMap<Partition, ReplicaState>()

  constructor(options: LetterEraserOptions) {
    this.#options = options
  }

  /** The work of one round of the cleaner. */
  startRound(run: RoundOptions): LetterStep[] {
    const { registry, peers } = this.#options
    const { clock } = this.#options.environment
    const image = registry.appliedImage
    if (![...image.topics.values()].some(({ configs }) => hasKeyIndex(configs))) return []
    const sources = new LetterSources({ peers, image, timeoutMs: REQUEST_TIMEOUT_MS })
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
    for (const partition of this.#options.registry.hostedPartitions)
      this.#stateOf(partition).pausedUntilMs = 0
  }

  /**
   * Searches this broker's replicas for letters of one erasure, for its status. It stops after about two seconds, and goes on from there in
   * the next call. The cleaner removes the copies that it finds.
   */
  async findCopies(erasure: Erasure): Promise<LetterCopies> {
    const { registry } = this.#options
    const image = registry.appliedImage
    const { sources, run } = this.#startSearch()
    const copies: LetterCopies['copies'][number][] = []
    const holders: LetterPartition[] = []
    // Replicas with letters come first, or probing the other topics could use up the time of every call.
    const hasLetters = (one: Partition): number => Number(this.#stateOf(one).letters !== null)
    for (const hosted of [...registry.hostedPartitions].sort((a, b) => hasLetters(b) - hasLetters(a))) {
      const topic = image.topics.get(hosted.topicId)?.name
      if (topic === undefined) continue
      const place = { topicId: hosted.topicId, partition: hosted.partition, topic }
      const result = await this.#search(hosted, erasure, { sources, run }).catch((thrown: unknown) => {
        if (!(thrown instanceof VltavaError)) throw thrown
        return 'unknown'
      })
      if (hasLetters(hosted)) holders.push(place)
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
    const hasLetters = (one: Partition): number => Number(this.#stateOf(one).letters !== null)
    for (const hosted of [...this.#options.registry.hostedPartitions].sort(
      (a, b) => hasLetters(b) - hasLetters(a),
    ))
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
      this.#options.onUrgent?.()
      return 'scheduled'
    }
    return !isChecked || sources.hasFailed(topicId) ? 'scheduled' : null
  }

  #startSearch(): Search {
    const { registry, peers, environment } = this.#options
    const { clock } = environment
    const image = registry.appliedImage
    const sources = new LetterSources({ peers, image, timeoutMs: SEARCH_REQUEST_TIMEOUT_MS })
    const deadlineMs = clock.monotonicMs() + SEARCH_MAX_MS
    const run: RewriteOptions = {
      pause: () => new Promise((resolve) => clock.afterPendingIo(resolve)),
      isStopped: () => clock.monotonicMs() >= deadlineMs,
    }
    return { sources, run }
  }

  /** Uploads rely on segments that never change, and the objects would keep the letters anyway. */
  #isRewritable({ topicId, log }: Partition): boolean {
    const configs = this.#options.registry.appliedImage.topics.get(topicId)?.configs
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
   * that, or if the search cannot go on without a removal (`isFull`).
   */
  async #erase(partition: Partition, sources: LetterSources, run: RoundOptions): Promise<void> {
    const { environment, settings } = this.#options
    const { clock } = environment
    const state = this.#stateOf(partition)
    const intervalMs = settings.eraseMaxLagMs / REWRITES_PER_LAG_MAX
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
    const hasBudget = refilledAtMs - nowMs <= settings.eraseMaxLagMs
    if (!(hasBudget || state.isUrgent || state.letters?.isFull === true) || !run.mayRewrite()) return
    state.isUrgent = false
    if ((await this.#remove(partition, state, run)) && hasBudget) state.refilledAtMs = refilledAtMs
  }

  /** Resolves to whether it has rewritten the partition. */
  async #remove(partition: Partition, state: ReplicaState, run: RewriteOptions): Promise<boolean> {
    const { environment } = this.#options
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
    const topic = this.#options.registry.appliedImage.topics.get(topicId)?.name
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
