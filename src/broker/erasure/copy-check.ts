// An erasure is complete only when the copies that Vltava has made of the key's records are gone too (ADR 117). The leader of the erased
// partition asks every broker to run the checks in this file on its own disk.
//
// Copies can be dead letters ("letters") and their replays in retry topics, job results that are stored by key, timers, and the error
// messages of failed jobs in the state of a queue. A holder is a partition that has or had such copies. A stray file is one outside the
// live log that may still contain them.
//
// Each check returns the copies that remain, with a reason: `scheduled` (their removal is pending), `unreachable` (they could not be
// checked) or `other-file` (a stray file). The journal may have the records too, so a checkpoint wipes it before removed copies are
// reported as gone.
import { hostsPartition, type TopicImage } from '../../core/metadata/cluster-image.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { checkErasedCopies, checkInternalTopics } from '../../formats/protocol/keys/erasure-apis.ts'
import { findStrayCopy } from '../../io/storage/directory/topic-directories.ts'
import type { LogDirectory } from '../../io/storage/log-directory.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import { partitionKey, type TopicPartition } from '../../model/ids.ts'
import { mayBeRetryTopicOf } from '../../model/queues/dead-letter-format.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { Partition } from '../partition/partition.ts'
import type { JobErrorEraser } from '../queues/job-error-eraser.ts'
import { mayHaveReplacedRecords } from '../upkeep/compaction-peers.ts'
import type { LetterEraser, LetterPartition } from '../upkeep/letter-eraser.ts'
import { mayHaveLostLetters } from '../upkeep/stored-letters.ts'
import { findResultsByKey } from './results-by-key.ts'

type Erasure = RequestOf<typeof checkErasedCopies>
type CopiesResponse = ResponseOf<typeof checkErasedCopies>
export type Copy = CopiesResponse['copies'][number]

export interface CopyCheckOptions extends FeatureContext {
  readonly directory: LogDirectory
  readonly letters: Pick<LetterEraser, 'findCopies' | 'settle' | 'replicas'>
  readonly jobErrors: Pick<JobErrorEraser, 'check'>
}

export class CopyCheck {
  readonly #options: CopyCheckOptions
  /**
   * For each internal topic, the time up to which it was found to have no replaced records. A change of the replicas or the leaders creates
   * a new `TopicImage`, which discards the entry.
   */
  readonly #cleanUntilMs = new WeakMap<TopicImage, number>()

  constructor(options: CopyCheckOptions) {
    this.#options = options
  }

  /**
   * Looks for dead letters, their replays, results by key, and the errors in the current states of queues. If it finds none, it looks for
   * stray files of the holders, and of the `former` replicas with letters, which this broker no longer hosts.
   */
  async checkCopies(erasure: Erasure): Promise<CopiesResponse> {
    const topic = this.#options.image().topics.get(erasure.topicId)?.name
    if (topic === undefined) throw new VltavaError('UNKNOWN_TOPIC_ID')
    const [letters, results] = await Promise.all([
      this.#options.letters.findCopies({ ...erasure, topic }),
      findResultsByKey(this.#options, { ...erasure, topic }),
    ])
    // After the letters, because the error of a letter can be removed only once the letter is gone.
    const errors = await this.#checkJobErrors(erasure, topic, letters.holders)
    const copies: Copy[] = [...results.copies, ...errors.copies]
    for (const { topic, isChecked } of letters.copies)
      copies.push({ topic, reason: isChecked ? 'scheduled' : 'unreachable', path: null })
    const holders = [...letters.holders, ...results.holders]
    for (const holder of copies.length === 0 ? holders : []) {
      const path = await this.#findStrayFile(holder, true)
      if (path !== null) copies.push({ topic: holder.topic, reason: 'other-file', path })
    }
    const { replicas } = this.#options.letters
    const { former } = replicas
    for (const replica of copies.length === 0 ? former : []) {
      const path = await this.#findStrayFile(replica, false)
      if (path !== null) copies.push({ topic: replica.topic, reason: 'other-file', path })
    }
    if (copies.length === 0 && holders.length + former.length > 0) {
      await this.#options.directory.checkpointJournal()
      for (const replica of former) replicas.forget(replica)
    }
    // One entry for each topic keeps the response small.
    return {
      copies: [...new Map(copies.map((copy) => [copy.topic, copy])).values()],
      errorsUntilMs: errors.untilMs,
    }
  }

  /**
   * Lists the internal topics that may still have erased data on this broker. The timers and the queue states that an erasure has replaced
   * stay in their logs until those are compacted. The request gives, for each topic, the time by which they were replaced.
   */
  async checkInternalTopics(request: RequestOf<typeof checkInternalTopics>): Promise<Copy[]> {
    const { topics, topicIds } = this.#options.registry.appliedImage
    const copies: Copy[] = []
    for (const [name, untilMs] of [
      [TIMERS_TOPIC, request.timersUntilMs],
      [OFFSETS_TOPIC, request.errorsUntilMs],
    ] as const) {
      const topic = topics.get(topicIds.get(name) ?? '')
      if (topic === undefined || untilMs === null || untilMs <= (this.#cleanUntilMs.get(topic) ?? -1))
        continue
      const hasPassed = untilMs <= this.#options.environment.clock.wallMs()
      const copy = await this.#checkInternalTopic(topic, untilMs)
      if (copy !== null) copies.push(copy)
      else {
        await this.#options.directory.checkpointJournal()
        // If `untilMs` is still in the future, more records can be written before it, so the result is not cached.
        if (hasPassed) this.#cleanUntilMs.set(topic, untilMs)
      }
    }
    return copies
  }

  async #checkInternalTopic(
    { topicId, name, partitions }: TopicImage,
    untilMs: number,
  ): Promise<Copy | null> {
    const { registry, nodeId } = this.#options
    let isScheduled = false
    for (const image of partitions) {
      const { partition } = image
      const isReplica = hostsPartition(registry.appliedImage, image, nodeId)
      const hosted = registry.find(partitionKey(topicId, partition))
      if (isReplica && (hosted === null || (await this.#awaitsCompaction(hosted, untilMs))))
        isScheduled = true
      const path = isScheduled ? null : await this.#findStrayFile({ topicId, partition }, isReplica)
      if (path !== null) return { topic: name, reason: 'other-file', path }
    }
    return isScheduled ? { topic: name, reason: 'scheduled', path: null } : null
  }

  /**
   * Whether the replica may still have records that were replaced up to the time `untilMs`.
   * Compaction skips the active segment, and a segment's age counts from when this replica wrote it. A replica that has only just copied
   * old records would therefore keep them for too long. So once `untilMs` is half of the allowed lag ago, this method also rolls the active
   * segment, if the uncompacted records begin in it.
   */
  async #awaitsCompaction(hosted: Partition, untilMs: number): Promise<boolean> {
    const { environment, settings } = this.#options
    if (!(await mayHaveReplacedRecords(hosted, untilMs))) return false
    if (environment.clock.wallMs() - untilMs >= settings.cleaner.eraseMaxLagMs / 2)
      await hosted.log.sealOffset(hosted.log.compaction.reportedCleanedBelow)
    return true
  }

  /**
   * Removes the errors of erased jobs that are still in the state of a queue. It covers the erased partition and the partitions with dead
   * letters or replays, as far as this broker leads them. `untilMs` is the time by which the errors were removed.
   */
  async #checkJobErrors(
    { topicId, partition, erasedAtMs }: Erasure,
    topic: string,
    holders: readonly LetterPartition[],
  ): Promise<{ readonly copies: readonly Copy[]; readonly untilMs: number | null }> {
    const { registry, jobErrors } = this.#options
    let untilMs: number | null = null
    const letterTopics = new Set(holders.map((holder) => holder.topic))
    for (const { leader, log } of Array.from(registry.hostedPartitions)) {
      if (leader === null) continue
      const name = leader.limits.topicName ?? ''
      const isSource = leader.topicId === topicId && leader.partition === partition
      // A job of a dead-letter topic can have an error too. While its letter exists, the search for letters reports the copy. So the errors
      // need a check of their own only if letters may have been removed from the partition, by an erasure or by retention.
      const hasLostLetters =
        mayHaveLostLetters(name, log) || (letterTopics.has(name) && log.logStartOffset > 0)
      if (!(isSource || hasLostLetters || mayBeRetryTopicOf(name, topic))) continue
      try {
        const removedByMs = await jobErrors.check(leader, erasedAtMs)
        if (removedByMs !== null) untilMs = Math.max(untilMs ?? 0, removedByMs)
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        return { copies: [{ topic: OFFSETS_TOPIC, reason: 'unreachable', path: null }], untilMs }
      }
    }
    return { copies: [], untilMs }
  }

  #findStrayFile({ topicId, partition }: TopicPartition, isReplica: boolean): Promise<string | null> {
    const offset = Number.POSITIVE_INFINITY
    return findStrayCopy(this.#options.directory, { topicId, partition, offset, isReplica })
  }
}
