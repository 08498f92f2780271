// One call of `deadLetters.replay()` or `skip()`. A replay copies pending dead letters to a retry topic or to their source topic; a skip
// moves the progress past them without a copy. The *progress* is the committed offsets that record which letters are done.
//
// The run takes the topic's lock, and scans each partition in pages from the progress to the end. The copies of a page and the progress
// past it commit in one transaction, so no failure copies a letter twice or out of order.
import { operand, withOptions } from '../../base/display.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset, PartitionIndex } from '../../model/ids.ts'
import { OFFSET_METADATA_MAX_CHARACTERS, REPLAY_REPORTED_RECORDS_MAX } from '../../model/limits.ts'
import { sourceProgressGroup, topicProgressGroup } from '../../model/queues/dead-letter-format.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { requirePartitionExists } from '../cluster/start-position.ts'
import type { ConsumerRecord, ProducerRecord } from '../common/records.ts'
import { TRANSACTION_WAIT_MS } from '../reads/transaction-wait.ts'
import type { DeadLetterPosition, Selection } from './dead-letter-options.ts'
import { LetterCopier } from './letter-copier.ts'
import {
  type DeadLetter,
  type DeadLetterCall,
  encodeMarks,
  isSelected,
  type LetterScan,
  type MaybeHeldBack,
  marksEndOffset,
  type ProgressOffset,
  type ScannedPartition,
  startScan,
} from './letter-scan.ts'
import { describeHeldBack, describeReplay, type ReplayResult, STAYS_PENDING_REASON } from './replay-result.ts'
import { ReplayWriter } from './replay-writer.ts'

export interface ReplayPlan extends Selection {
  readonly action: 'to-group' | 'to-source' | 'skip'
  readonly limit: number | null
  readonly letter: DeadLetterPosition | null
  readonly again: boolean
  readonly dryRun: boolean
  readonly onProgress: ((progress: { readonly count: number }) => void) | null
}

/** What to do with one scanned record. */
interface Step {
  readonly letter: DeadLetter
  /** Whether this call replays or skips it. */
  readonly isWanted: boolean
  readonly copy: ProducerRecord | null
}

export class ReplayRun {
  readonly #call: DeadLetterCall
  readonly #plan: ReplayPlan
  readonly #topic: TopicView
  readonly #copier: LetterCopier
  /** null in a dry run. */
  readonly #writer: ReplayWriter | null
  /** The committed progress in the partition that is being scanned. */
  #progress = new PartitionProgress({ committedOffset: 0, marks: new Map() })
  /** The number of letters that this call has chosen to replay or skip, whether or not that is committed yet. */
  #chosenCount = 0
  #heldBack: MaybeHeldBack = {}
  readonly #destinations = new Map<string, number>()
  // `staysPending`: the single letter could not be recorded as done. `expired`: the records that were deleted while pending.
  // `unrecognized`: the records without dead-letter headers.
  readonly #result = { count: 0, hasMore: false, staysPending: false, expired: 0, unrecognized: 0 }
  readonly #unrecognizedAt: DeadLetterPosition[] = []

  constructor(call: DeadLetterCall, plan: ReplayPlan, topic: TopicView) {
    this.#call = call
    this.#plan = plan
    this.#topic = topic
    this.#copier = new LetterCopier(call, plan, plan.action === 'to-source')
    this.#writer = plan.dryRun ? null : new ReplayWriter(call, topic)
  }

  async run(): Promise<ReplayResult> {
    const failure = await this.#run().then(() => null, toVltavaError)
    await this.#writer?.close()
    const { deadLetterTopic, dryRun } = this.#plan
    const destinations = [...this.#destinations].map(([topic, count]) => ({ topic, count }))
    const result = {
      deadLetterTopic,
      dryRun,
      ...this.#result,
      ...this.#heldBack,
      destinations,
      unrecognizedAt: this.#unrecognizedAt,
    }
    const { expired, unrecognized } = result
    if (!dryRun && expired + unrecognized > 0)
      this.#call.context.environment.log.warn('dead-letters-not-replayed', {
        deadLetterTopic,
        expired,
        unrecognized,
      })
    if (!dryRun && result.staysPending && result.count > 0)
      this.#call.context.environment.log.warn('dead-letter-stays-pending', {
        deadLetterTopic,
        detail: `A later replay sends the letter again, because ${STAYS_PENDING_REASON}.`,
      })
    if (failure === null) return result
    if (this.#chosenCount + expired + unrecognized === 0) throw failure
    // The run has failed midway. Its commits may have moved the progress past letters that no later call would report, so the error does.
    const reason = failure.code === 'ABORTED' ? 'The call was aborted by its signal.' : failure.message
    const report = describeReplay(result, this.#plan.action === 'skip' ? 'skip' : 'replay').join(' ')
    throw new VltavaError(failure.code, `${reason} Until then: ${report}`, {
      cause: failure,
      definite: dryRun,
    })
  }

  async #run(): Promise<void> {
    const { letter } = this.#plan
    if (letter !== null)
      requirePartitionExists(this.#topic.name, letter.partition, this.#topic.partitions.length)
    await this.#writer?.open()
    const scan = await startScan(this.#call, this.#topic, TRANSACTION_WAIT_MS)
    // Committing every partition restarts the retention of the offsets, and gives each partition a lag metric.
    const offsets = new Map(
      scan.partitions.map((one) => [one.partition, new PartitionProgress(one).topicOffset]),
    )
    await this.#writer?.commit([], new Map([[topicProgressGroup(this.#topic.name), offsets]]))
    if (letter !== null) return await this.#runOneLetter(scan, letter)
    this.#heldBack = scan.heldBack
    for (const scanned of scan.partitions)
      if (!this.#result.hasMore)
        await this.#runPartition(scan, scanned, scanned.committedOffset, scanned.endOffset)
  }

  /**
   * Replays or skips the one letter at this position. It scans the records from the progress up to that letter too, because the progress
   * may move past the letter only if no earlier letter is pending.
   */
  async #runOneLetter(scan: LetterScan, { partition, offset }: DeadLetterPosition): Promise<void> {
    const scanned = scan.partitions[partition]!
    const { logStartOffset, committedOffset, endOffset } = scanned
    // An open transaction keeps the scan from reading beyond `endOffset`.
    if (scanned.isHeldBack && offset >= endOffset)
      throw new VltavaError('OFFSET_OUT_OF_RANGE', describeHeldBack([{ partition, offset: endOffset }]))
    // A letter that was done out of order has a *mark*, which is stored with the committed offset. Scan on past the marked letters: they
    // may be all that is left, and the group's lag must then reach 0.
    const to = Math.min(endOffset, Math.max(offset + 1, marksEndOffset(scanned.marks)))
    if (offset >= logStartOffset && offset < endOffset)
      await this.#runPartition(scan, scanned, Math.min(committedOffset, offset), to)
    const place = `offset ${offset} of partition ${partition} in "${this.#topic.name}"`
    if (this.#chosenCount === 0) {
      const { topic, group } = this.#plan
      const which = (topic ?? group) === null ? '' : ' of this source topic and group'
      const detail = `There is no dead letter${which} at ${place}. List the letters to see their positions.`
      throw new VltavaError('OFFSET_OUT_OF_RANGE', detail)
    }
    if (this.#plan.action === 'skip' && this.#result.staysPending) {
      this.#chosenCount = 0
      this.#result.count = 0
      const detail = `The letter at ${place} cannot be skipped, because ${STAYS_PENDING_REASON}. Replay or skip the earlier ones first.`
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
  }

  async #runPartition(scan: LetterScan, scanned: ScannedPartition, from: Offset, to: Offset): Promise<void> {
    this.#progress = new PartitionProgress(scanned)
    for await (const { letters, nextOffset, expired } of scan.pages(scanned, {
      from,
      to,
      selection: this.#plan,
    })) {
      this.#result.expired += expired
      const { steps, failure } = await this.#planPage(letters)
      await this.#commit(scan, scanned.partition, steps, letters[steps.length]?.offset ?? nextOffset)
      if (failure !== null) throw failure
      if (this.#result.hasMore) return
    }
  }

  /** Stops at the limit, and then sets `hasMore`. It stops with a `failure` at a letter that cannot be copied, or is already done. */
  async #planPage(letters: readonly DeadLetter[]): Promise<{ steps: Step[]; failure: VltavaError | null }> {
    const { letter: single, limit, action, again } = this.#plan
    const steps: Step[] = []
    for (const letter of letters) {
      const { source, isPending, offset } = letter
      const isWanted =
        source !== null &&
        isSelected(source, this.#plan) &&
        (single === null ? isPending : offset === single.offset)
      // A run that changes something holds the lock, so no other replay can finish the letter between this check and the commit.
      if (isWanted && !isPending && !again) return { steps, failure: alreadyDoneError(letter, action) }
      this.#result.hasMore = isWanted && this.#chosenCount === limit
      if (this.#result.hasMore) break
      const copy =
        isWanted && action !== 'skip' ? await this.#copier.copyOf(letter, source).catch(toVltavaError) : null
      if (copy instanceof VltavaError) return { steps, failure: letterError(letter, copy) }
      if (isWanted) this.#chosenCount++
      steps.push({ letter, isWanted, copy })
    }
    return { steps, failure: null }
  }

  /**
   * Commits the copies of the steps together with the progress up to `nextOffset`. One refused copy fails all sends of its transaction.
   * Halving the steps then finds that letter, and commits everything before it, so that it can be skipped. If the key of a letter was
   * erased meanwhile, the transaction is repeated without that letter.
   */
  async #commit(
    scan: LetterScan,
    partition: PartitionIndex,
    steps: readonly Step[],
    nextOffset: Offset,
  ): Promise<void> {
    const progress = this.#progress.copy()
    const staysPending = advance(progress, steps, nextOffset)
    // Commit the offset of the topic's group even if it has not moved, because that commit fails if another replay has taken over.
    const offsets = [
      [topicProgressGroup(this.#topic.name), progress.topicOffset] as const,
      ...Array.from(progress.sourceOffsets, ([group, offset]) => [group, { offset }] as const),
    ]
    let erased: ReadonlySet<ConsumerRecord> = new Set()
    // An erasure's marker hides only the records before it, so it would miss a copy that lands after it in the source topic. So check for
    // erasures again once the copies are stored: every later marker then covers them.
    const confirmNotErased = async (): Promise<VltavaError | null> => {
      erased = await scan.findErased(steps.flatMap(({ letter, copy }) => (copy === null ? [] : [letter])))
      return erased.size === 0
        ? null
        : new VltavaError('TRANSACTION_ABORTED', 'A letter was erased during its replay.')
    }
    const refusal = await this.#writer?.commit(
      steps.flatMap(({ copy }) => copy ?? []),
      new Map(offsets.map(([group, offset]) => [group, new Map([[partition, offset]])])),
      this.#plan.action === 'to-source' ? confirmNotErased : undefined,
    )
    if (erased.size > 0) {
      this.#chosenCount -= erased.size
      return await this.#commit(
        scan,
        partition,
        steps.filter(({ letter }) => !erased.has(letter)),
        nextOffset,
      )
    }
    if (refusal) {
      if (steps.length === 1) throw letterError(steps[0]!.letter, refusal)
      const half = Math.ceil(steps.length / 2)
      await this.#commit(scan, partition, steps.slice(0, half), steps[half]!.letter.offset)
      return await this.#commit(scan, partition, steps.slice(half), nextOffset)
    }
    this.#progress = progress
    this.#result.staysPending ||= staysPending && this.#plan.letter !== null
    for (const step of steps) this.#count(step)
    this.#plan.onProgress?.({ count: this.#result.count })
  }

  #count({ letter: { source, isPending, partition, offset }, isWanted, copy }: Step): void {
    if (isWanted) this.#result.count++
    if (copy !== null) this.#destinations.set(copy.topic, (this.#destinations.get(copy.topic) ?? 0) + 1)
    if (source === null && isPending && this.#result.unrecognized++ < REPLAY_REPORTED_RECORDS_MAX)
      this.#unrecognizedAt.push({ partition, offset })
  }
}

/**
 * Applies the steps to the progress.
 * @returns whether a wanted letter stays pending, because its mark cannot be stored
 */
function advance(progress: PartitionProgress, steps: readonly Step[], nextOffset: Offset): boolean {
  let staysPending = false
  for (const { letter, isWanted } of steps) {
    const { topic, source, isPending, offset } = letter
    progress.reach(offset)
    if (source === null) continue
    const group = sourceProgressGroup(topic, source)
    // The letter was done before, or stays pending, or is done by this call. Then an offset records that, or failing that a mark.
    if (!isPending) progress.pass(group, offset)
    else if (!isWanted) progress.leavePending(group)
    else if (!progress.finish(group, offset) && !progress.mark(letter)) staysPending = true
  }
  progress.reach(nextOffset)
  return staysPending
}

function alreadyDoneError(
  { topic, partition, offset }: DeadLetter,
  action: ReplayPlan['action'],
): VltavaError {
  const remedy =
    action === 'skip'
      ? 'A skip cannot take back a replay.'
      : 'To deliver it anyway, add --again (again: true).'
  const detail = `The dead letter at offset ${offset} of partition ${partition} in "${topic}" was already replayed or skipped. ${remedy}`
  return new VltavaError('DUPLICATE_RESOURCE', detail)
}

function letterError({ topic, partition, offset }: DeadLetter, cause: VltavaError): VltavaError {
  if (cause.code === 'ABORTED' || cause.code === 'CLOSED') return cause
  const skip = withOptions(`dlq skip ${operand(topic)}`, ` --letter ${partition}/${offset}`)
  const detail = `The dead letter at offset ${offset} of partition ${partition} in "${topic}" was not replayed, and stays pending. ${cause.message} To give it up: "vltava ${skip}".`
  return new VltavaError(cause.code, detail, { cause, definite: true })
}

/**
 * Works out which offsets a replay may commit in one partition, from the outcomes of the letters in offset order. A replay can select
 * letters, so done and pending ones can alternate. The progress therefore has three levels:
 * - The offset of the topic's progress group stops at the first pending letter.
 * - Beyond that, each *source* (the topic and group that a letter failed in) has its own group, which stops at its first pending letter.
 * - A letter that is done even after that gets a *mark*: its offset is listed in the metadata string of the topic group's commit.
 */
export class PartitionProgress {
  #topicOffset: Offset
  #hasPendingRecord = false
  readonly #sourcesWithPendingLetter = new Set<string>()
  /** The offsets of sources' groups that have moved since this object was made. */
  readonly sourceOffsets = new Map<string, Offset>()
  readonly #marks: Map<Offset, LeaderEpoch>

  constructor({ committedOffset, marks }: Pick<ScannedPartition, 'committedOffset' | 'marks'>) {
    this.#marks = new Map(marks)
    this.#topicOffset = committedOffset
  }

  /** The offset for the topic's progress group: no record before it is pending. */
  get topicOffset(): ProgressOffset {
    const ahead = [...this.#marks].filter(([offset]) => offset >= this.#topicOffset)
    return { offset: this.#topicOffset, metadata: encodeMarks(new Map(ahead)) }
  }

  /** Notes that the scan has seen everything before this offset. */
  reach(offset: Offset): void {
    if (!this.#hasPendingRecord) this.#topicOffset = Math.max(this.#topicOffset, offset)
  }

  leavePending(sourceGroup: string): void {
    this.#hasPendingRecord = true
    this.#sourcesWithPendingLetter.add(sourceGroup)
  }

  /** Notes that a letter is done. Returns false if no offset can say so, because an earlier letter of its source is pending. */
  finish(sourceGroup: string, offset: Offset): boolean {
    if (this.#sourcesWithPendingLetter.has(sourceGroup)) return false
    if (this.#hasPendingRecord) this.sourceOffsets.set(sourceGroup, offset + 1)
    else this.reach(offset + 1)
    this.#marks.delete(offset)
    return true
  }

  /** Notes that a letter is done, where `finish` cannot. Returns false if the mark cannot be stored. */
  mark({ offset, leaderEpoch }: Pick<DeadLetter, 'offset' | 'leaderEpoch'>): boolean {
    this.#marks.set(offset, leaderEpoch)
    if (this.topicOffset.metadata!.length <= OFFSET_METADATA_MAX_CHARACTERS) return true
    this.#marks.delete(offset)
    return false
  }

  /**
   * Notes a letter that an earlier replay has done. If it has a mark, and no earlier letter of its source is pending any more, a committed
   * offset can move past it, and the mark is dropped.
   */
  pass(sourceGroup: string, offset: Offset): void {
    if (this.#marks.has(offset)) this.finish(sourceGroup, offset)
  }

  /** A draft for the next transaction, which may abort. */
  copy(): PartitionProgress {
    const copy = new PartitionProgress({
      committedOffset: this.#topicOffset,
      marks: this.#marks,
    })
    for (const sourceGroup of this.#sourcesWithPendingLetter) copy.leavePending(sourceGroup)
    return copy
  }
}
