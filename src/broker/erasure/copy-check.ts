// An erasure removes all records of one key that precede its *marker*, a special tombstone. It is complete only when the copies that Vltava
// has made of them are gone too (ADR 117). The leader of the erased partition asks every broker to run these checks on its own disk.
//
// Copies can be dead letters ("letters") and their replays in retry topics, job results that are stored by key, timers, and the error
// messages of failed jobs in the state of a queue. A holder is a partition that has or had such copies. A stray file is one outside the
// live log that may still contain them.
//
// Each check returns the copies that remain, with a reason: `scheduled` (their removal is pending), `unreachable` (they could not be
// checked) or `other-file` (a stray file, or a job result that the broker will not remove). The journal may have the records too, so a
// checkpoint wipes it before removed copies are reported as gone.

import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { hostsPartition, type TopicImage } from '../../core/metadata/cluster-image.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { checkErasedCopies, checkInternalTopics } from '../../formats/protocol/peer/erasure.ts'
import { type RecordView, readRecords } from '../../formats/record/batch-reader.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { findStrayCopy } from '../../io/storage/directory/topic-directories.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import { type Offset, partitionKey, type TopicPartition } from '../../model/ids.ts'
import { ID_HEADER, JOB_HEADER, JOB_ID_HEADER } from '../../model/keys.ts'
import { mayBeRetryTopicOf } from '../../model/queues/dead-letter-format.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { Partition } from '../partition/partition.ts'
import type { JobErrorEraser } from '../queues/job-error-eraser.ts'
import { mayHaveReplacedRecords } from '../upkeep/compaction-peers.ts'
import type { LetterEraser, LetterPartition } from '../upkeep/letter-eraser.ts'
import { mayHaveLostLetters } from '../upkeep/stored-letters.ts'

/** The erased `key`, its partition, the `offset` of its marker, and the time of the erasure (`erasedAtMs`). */
type Erasure = RequestOf<typeof checkErasedCopies>
type CopiesResponse = ResponseOf<typeof checkErasedCopies>
export type Copy = CopiesResponse['copies'][number]

export interface ErasureContext extends FeatureContext {
  /** Finds and removes the letters of erased records on this broker. Its `replicas` tracks which partitions have or had letters here. */
  readonly letters: LetterEraser
  readonly jobErrors: JobErrorEraser
}

export class CopyCheck {
  readonly #context: ErasureContext
  /**
   * For each internal topic, the time up to which it was found to have no replaced records. A change of the replicas or the leaders creates
   * a new `TopicImage`, which discards the entry.
   */
  readonly #cleanUntilMs = new WeakMap<TopicImage, number>()

  constructor(context: ErasureContext) {
    this.#context = context
  }

  /**
   * Looks for dead letters, their replays, results by key, and the errors in the current states of queues. If it finds none, it looks for
   * stray files of the holders, and of the `former` replicas with letters, which this broker no longer hosts.
   */
  async checkCopies(erasure: Erasure): Promise<CopiesResponse> {
    const topic = this.#context.image().topics.get(erasure.topicId)?.name
    if (topic === undefined) throw new VltavaError('UNKNOWN_TOPIC_ID')
    const [letters, results] = await Promise.all([
      this.#context.letters.findCopies({ ...erasure, topic }),
      findResultsByKey(this.#context, { ...erasure, topic }),
    ])
    // After the letters, because the error of a letter can be removed only once the letter is gone.
    const errors = await this.#checkJobErrors(erasure, topic, letters.holders)
    const copies: Copy[] = [...results.copies, ...errors.copies]
    for (const { topic, isChecked } of letters.copies)
      copies.push({ topic, reason: isChecked ? 'scheduled' : 'unreachable', path: null })
    const holders = [...letters.holders, ...results.holders]
    for (const holder of copies.length === 0 ? holders : []) {
      const path = await this.#findStrayFile(holder, { isReplica: true })
      if (path !== null) copies.push({ topic: holder.topic, reason: 'other-file', path })
    }
    const { replicas } = this.#context.letters
    const { former } = replicas
    for (const replica of copies.length === 0 ? former : []) {
      const path = await this.#findStrayFile(replica, { isReplica: false })
      if (path !== null) copies.push({ topic: replica.topic, reason: 'other-file', path })
    }
    if (copies.length === 0 && holders.length + former.length > 0) {
      await this.#context.directory.journal.checkpoint()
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
    const { topics, topicIds } = this.#context.registry.appliedImage
    const copies: Copy[] = []
    for (const [name, untilMs] of [
      [TIMERS_TOPIC, request.timersUntilMs],
      [OFFSETS_TOPIC, request.errorsUntilMs],
    ] as const) {
      const topic = topics.get(topicIds.get(name) ?? '')
      if (topic === undefined || untilMs === null || untilMs <= (this.#cleanUntilMs.get(topic) ?? -1))
        continue
      const hasPassed = untilMs <= this.#context.environment.clock.wallMs()
      const copy = await this.#checkInternalTopic(topic, untilMs)
      if (copy !== null) copies.push(copy)
      else {
        await this.#context.directory.journal.checkpoint()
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
    const { registry, nodeId } = this.#context
    let isScheduled = false
    for (const image of partitions) {
      const { partition } = image
      const isReplica = hostsPartition(registry.appliedImage, image, nodeId)
      const hosted = registry.find(partitionKey(topicId, partition))
      if (isReplica && (hosted === null || (await this.#awaitsCompaction(hosted, untilMs))))
        isScheduled = true
      const path = isScheduled ? null : await this.#findStrayFile({ topicId, partition }, { isReplica })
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
    const { environment, settings } = this.#context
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
    const { registry, jobErrors } = this.#context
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

  #findStrayFile(
    { topicId, partition }: TopicPartition,
    { isReplica }: { readonly isReplica: boolean },
  ): Promise<string | null> {
    // A file with records of any offset counts. Without `isReplica`, the partition's directory itself is stray.
    const offset = Number.POSITIVE_INFINITY
    return findStrayCopy(this.#context.directory, { topicId, partition, offset, isReplica })
  }
}

/** The most records of a key that are examined, since each costs a read. If the search ends at this limit, it reports a copy. */
const RECORDS_MAX = 2_000
/** A worker that was finishing an erased job may store its result this much later. It also covers the skew of clocks. */
const LATE_RESULT_MS = 60_000

type NamedErasure = Erasure & { readonly topic: string }

interface ResultsByKey {
  /**
   * At most one for each topic. The reason `scheduled` means that the key was erased there too and the removal is pending, `other-file`
   * that the broker will not remove the copy, and `unreachable` that the search failed.
   */
  readonly copies: Copy[]
  /** The partitions in which the key was erased too. The caller checks that their removed segments have left the disk. */
  readonly holders: (TopicPartition & { readonly topic: string })[]
}

/**
 * Finds what is left of an erased key in the results topics on this broker. A queue worker with the option `resultsByKey` stores the result
 * and the progress of each job under the job's own key, in a topic of the application. The LetterEraser removes those that name their job.
 * But workers up to release 0.6.0 stored progress that does not, so the status of the erasure reports what remains as *copies*.
 *
 * The broker does not know which topics hold results. So it looks the key up in the topics with a key index, and recognizes results by
 * their headers: JOB_HEADER is `result` or `progress`, and JOB_ID_HEADER names the job. ID_HEADER is the id under which a result was
 * appended.
 */
async function findResultsByKey(
  { registry, environment }: FeatureContext,
  erasure: NamedErasure,
): Promise<ResultsByKey> {
  const found: ResultsByKey = { copies: [], holders: [] }
  for (const { topicId, log, keyIndex } of Array.from(registry.hostedPartitions)) {
    const { partition } = log
    const image = registry.appliedImage.topics.get(topicId)
    // Workers refuse a compacted results topic.
    if (keyIndex === null || image === undefined || topicId === erasure.topicId || log.compaction.isEnabled)
      continue
    if (partitionForKey(erasure.key, image.partitions.length) !== partition) continue
    const topic = image.name
    try {
      const whole = { startOffset: log.logStartOffset, endOffset: log.logEndOffset }
      const marker = await keyIndex.latestErasure(erasure.key, whole)
      // A marker is applied once the key's earlier records are gone from the segments. Only later records can then be copies.
      const isApplied = marker !== null && marker < log.compaction.erasedBelow
      if (isApplied) found.holders.push({ topicId, partition, topic })
      const startOffset = isApplied ? marker + 1 : whole.startOffset
      const offset = await findLastCopy(keyIndex, { ...erasure, startOffset }, environment.cpu)
      if (offset === null) continue
      // A copy before this topic's own marker will be removed when that marker is applied. Any other copy stays until the key is erased
      // here.
      if (offset < (marker ?? 0)) found.copies.push({ topic, reason: 'scheduled', path: null })
      else found.copies.push({ topic, reason: 'other-file', path: `topics/${topicId}/${partition}` })
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      found.copies.push({ topic, reason: 'unreachable', path: null })
    }
  }
  return found
}

/**
 * Resolves to the offset of the last result or progress record of an erased job; null if there is none. A search that finds none before it
 * reaches its limit resolves to the offset at which it ended.
 */
async function findLastCopy(
  index: KeyIndex,
  erasure: NamedErasure & { readonly startOffset: Offset },
  cpu: ChecksumsAndCodecs,
): Promise<Offset | null> {
  const { key, startOffset, erasedAtMs } = erasure
  const endOffset = index.log.logEndOffset
  if (startOffset >= endOffset) return null
  const page = await index.history({ keys: [key], startOffset, endOffset, limit: RECORDS_MAX })
  // The key index does not cover the whole range now, so it could miss a copy.
  if (page === null || index.coveredBelow < endOffset) throw index.loadingError()
  let last: Offset | null = null
  for (const offset of page.offsets) {
    const record = await readRecord(index.log, offset, cpu)
    // A tombstone that no worker wrote has no data, so it is no copy.
    if (record === undefined || (record.value === null && headerOf(record, JOB_HEADER, cpu) === null))
      continue
    // End the search at a record that is neither a result nor progress, because the topic then uses this key for something else. End it too
    // at a record that was written so long after the erasure that it must belong to a later job.
    if (headerOf(record, JOB_ID_HEADER, cpu) === null || record.timestampMs > erasedAtMs + LATE_RESULT_MS)
      return last
    if (isOfErasedJob(record, erasure, cpu)) last = offset
  }
  return page.endOffset < endOffset ? (last ?? page.endOffset) : last
}

/**
 * Whether the record belongs to a job before the erasure marker. The id of a result is `queue/topic/partition@offset/topicId/timestamp` of
 * its job. A progress record has `topic/partition@offset` in a header, but only if the job has no id of its own; otherwise the record's
 * timestamp decides.
 */
function isOfErasedJob(record: RecordView, erasure: NamedErasure, cpu: ChecksumsAndCodecs): boolean {
  const job =
    headerOf(record, JOB_HEADER, cpu) === 'result'
      ? /\/([\w.-]+)\/(\d+)@(\d+)\/[\w-]+\/-?\d+$/.exec(headerOf(record, ID_HEADER, cpu) ?? '')
      : /^([\w.-]+)\/(\d+)@(\d+)$/.exec(headerOf(record, JOB_ID_HEADER, cpu)!)
  if (job === null) return record.timestampMs <= erasure.erasedAtMs
  return job[1] === erasure.topic && Number(job[2]) === erasure.partition && Number(job[3]) < erasure.offset
}

async function readRecord(
  log: PartitionLog,
  offset: Offset,
  cpu: ChecksumsAndCodecs,
): Promise<RecordView | undefined> {
  const parts = await log.read({ offset, endOffset: log.logEndOffset, maxBytes: 1, atLeastOneBatch: true })
  return parts.flatMap((part) => readRecords(part, { cpu })).find((record) => record.offset === offset)
}

function headerOf({ headers }: RecordView, name: string, cpu: ChecksumsAndCodecs): string | null {
  const value = headers.findLast(({ key }) => key === name)?.value ?? null
  return value === null ? null : cpu.decodeUtf8(value)
}
