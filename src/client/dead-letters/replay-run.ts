// One call of `replay` or `skip`. It takes the lock, scans each partition from the progress to the end, sends the copies in
// rounds, and commits after each page, never past a letter whose copy is unacknowledged.
// A round holds each key at most once, and the next round starts only if all its sends succeeded. So no letter overtakes an
// earlier one with its key, even if that one fails or is sent again compressed.

import { deferred } from '../../base/async/deferred.ts'
import { settledWithin } from '../../base/async/settled-within.ts'
import { operand, withOptions } from '../../base/printable.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { REPLAY_REPORTED_RECORDS_MAX } from '../../model/limits.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { requirePartitionExists } from '../cluster/start-position.ts'
import type { DeadLetterInfo } from '../group/dead-letter-format.ts'
import { FittingProducer } from '../group/fitting-producer.ts'
import type { DeadLetterPosition, Selection } from './dead-letter-options.ts'
import { LetterCopier } from './letter-copier.ts'
import {
  type DeadLetter,
  type DeadLetterCall,
  isSelected,
  type LetterScan,
  type ScannedPartition,
  startScan,
} from './letter-scan.ts'
import { PartitionProgress } from './partition-progress.ts'
import { sourceProgressGroup, topicProgressGroup } from './progress-groups.ts'
import { ReplayLock } from './replay-lock.ts'
import { describeReplay, type ReplayResult } from './replay-result.ts'

/** How long a stopped replay waits for its sends in flight, and then for its last commit. Giving up only causes duplicates. */
const STOP_GRACE_MS = 2_000

export interface ReplayPlan extends Selection {
  readonly action: 'to-group' | 'to-source' | 'skip'
  readonly limit: number | null
  readonly letter: DeadLetterPosition | null
  readonly dryRun: boolean
}

interface Round {
  /** The scanned records in offset order. One stays pending unless `isDone` is true when the round ends. */
  readonly entries: { readonly letter: DeadLetter; isDone: boolean }[]
  readonly sends: Promise<void>[]
  readonly keys: Set<number>
}

export class ReplayRun {
  readonly #call: DeadLetterCall
  readonly #plan: ReplayPlan
  readonly #topic: TopicView
  readonly #copier: LetterCopier
  readonly #producer: FittingProducer
  /** null in a dry run. */
  readonly #lock: ReplayLock | null
  readonly #lockLost = deferred<void>()
  #failure: VltavaError | null = null
  #round: Round = newRound()
  #started = 0
  readonly #destinations = new Map<string, number>()
  readonly #result = { count: 0, hasMore: false, staysPending: false, expired: 0, unrecognized: 0 }
  readonly #unrecognizedAt: DeadLetterPosition[] = []

  constructor(call: DeadLetterCall, plan: ReplayPlan, topic: TopicView) {
    this.#call = call
    this.#plan = plan
    this.#topic = topic
    this.#copier = new LetterCopier(call, plan.action === 'to-source')
    this.#producer = new FittingProducer(call.context)
    const onLost = (error: VltavaError): void => {
      this.#failure ??= error
      this.#lockLost.resolve()
    }
    this.#lock = plan.dryRun ? null : new ReplayLock(call.context, topic, onLost)
  }

  async run(): Promise<ReplayResult> {
    try {
      await this.#run()
    } catch (thrown) {
      this.#failure ??= toVltavaError(thrown)
    }
    const failure = this.#failure
    await this.#producer.close()
    await this.#lock?.release()
    const { deadLetterTopic, dryRun } = this.#plan
    const destinations = [...this.#destinations].map(([topic, count]) => ({ topic, count }))
    const result = {
      deadLetterTopic,
      dryRun,
      ...this.#result,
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
    if (failure === null) return result
    if (this.#started + expired + unrecognized === 0) throw failure
    // The progress may have passed what the result would have reported, so the error reports it.
    const reason = failure.code === 'ABORTED' ? 'The call was aborted by its signal.' : failure.message
    const report = describeReplay(result, this.#plan.action === 'skip' ? 'skip' : 'replay').join(' ')
    throw new VltavaError(failure.code, `${reason} Until then: ${report}`, {
      cause: failure,
      definite: dryRun,
    })
  }

  async #run(): Promise<void> {
    const { letter } = this.#plan
    const lock = this.#lock
    if (letter !== null)
      requirePartitionExists(this.#topic.name, letter.partition, this.#topic.partitions.length)
    if (lock !== null) await this.#call.abort.step(() => lock.acquire())
    const scan = await startScan(this.#call, this.#topic)
    // Committing every partition restarts the retention of the offsets, and gives each partition a lag metric.
    const offsets = new Map(scan.partitions.map((one) => [one.partition, one.committedOffset]))
    if (lock !== null)
      await this.#call.abort.step(() => lock.commit(topicProgressGroup(this.#topic.name), offsets))
    if (letter !== null) return await this.#runOneLetter(scan, letter)
    for (const scanned of scan.partitions)
      if (!this.#isStopped)
        await this.#runPartition(scan, scanned, scanned.committedOffset, scanned.endOffset)
  }

  /** Scans the pending records before the letter too: only they show whether the progress may pass it. */
  async #runOneLetter(scan: LetterScan, { partition, offset }: DeadLetterPosition): Promise<void> {
    const scanned = scan.partitions[partition]!
    const { logStartOffset, committedOffset, endOffset } = scanned
    if (offset >= logStartOffset && offset < endOffset)
      await this.#runPartition(scan, scanned, Math.min(committedOffset, offset), offset + 1)
    const place = `offset ${offset} of partition ${partition} in "${this.#topic.name}"`
    if (this.#started === 0) {
      const { topic, group } = this.#plan
      const which = (topic ?? group) === null ? '' : ' of this source topic and group'
      const detail = `There is no dead letter${which} at ${place}. List the letters to see their positions.`
      throw new VltavaError('OFFSET_OUT_OF_RANGE', detail)
    }
    if (this.#plan.action === 'skip' && this.#result.staysPending) {
      this.#started = 0
      this.#result.count = 0
      const detail = `The letter at ${place} cannot be skipped while earlier letters of its source topic and group are pending. Replay or skip those first.`
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
  }

  get #isStopped(): boolean {
    return this.#failure !== null || this.#result.hasMore
  }

  async #runPartition(scan: LetterScan, scanned: ScannedPartition, from: Offset, to: Offset): Promise<void> {
    const progress = new PartitionProgress(scanned.committedOffset)
    for await (const { letters, nextOffset, expired } of scan.pages(scanned, { from, to })) {
      this.#result.expired += expired
      for (const letter of letters) if (!this.#isStopped) await this.#add(letter, progress)
      await this.#endRound(progress)
      if (!this.#isStopped) progress.reach(nextOffset)
      await this.#awaitUnlessStopped([this.#commit(scanned, progress)])
      if (this.#isStopped) return
    }
  }

  async #add(letter: DeadLetter, progress: PartitionProgress): Promise<void> {
    const { source, isPending, offset, key } = letter
    const { letter: single, limit } = this.#plan
    const isWanted =
      isSelected(letter, this.#plan) && (single === null ? isPending : offset === single.offset)
    if (source === null || !isWanted) {
      this.#round.entries.push({ letter, isDone: source === null || !isPending })
      return
    }
    this.#result.hasMore = this.#started === limit
    // Keys with the same checksum only cost an extra round.
    const keyHash = key === null ? null : this.#call.context.environment.cpu.crc32c(key)
    if (keyHash !== null && this.#round.keys.has(keyHash)) await this.#endRound(progress)
    if (this.#isStopped) return
    if (keyHash !== null) this.#round.keys.add(keyHash)
    await this.#start(letter, source).catch((thrown: unknown) => this.#failAt(letter, thrown))
  }

  async #start(letter: DeadLetter, source: DeadLetterInfo): Promise<void> {
    const copy = this.#plan.action === 'skip' ? null : await this.#copier.copyOf(letter, source)
    this.#call.abort.throwIfAborted()
    const entry = { letter, isDone: false }
    const onDone = (): void => {
      entry.isDone = true
      this.#result.count++
      if (copy !== null) this.#destinations.set(copy.topic, (this.#destinations.get(copy.topic) ?? 0) + 1)
    }
    this.#started++
    this.#round.entries.push(entry)
    if (copy === null || this.#plan.dryRun) onDone()
    else
      this.#round.sends.push(this.#producer.send(copy).then(onDone, (thrown) => this.#failAt(letter, thrown)))
  }

  async #endRound(progress: PartitionProgress): Promise<void> {
    const { entries, sends } = this.#round
    this.#round = newRound()
    await this.#awaitUnlessStopped(sends)
    for (const { letter, isDone } of entries) {
      const { source, isPending, partition, offset } = letter
      if (source === null && isPending && this.#result.unrecognized++ < REPLAY_REPORTED_RECORDS_MAX)
        this.#unrecognizedAt.push({ partition, offset })
      if (source === null || !isPending) progress.reach(offset + 1)
      else if (!isDone) progress.leavePending(sourceProgressGroup(letter.topic, source))
      else if (!progress.finish(sourceProgressGroup(letter.topic, source), offset))
        this.#result.staysPending = this.#plan.letter !== null
    }
  }

  /** Commits the topic's group first, even if it has not moved: that commit fails if another replay has taken over. */
  async #commit({ partition }: ScannedPartition, progress: PartitionProgress): Promise<void> {
    const offsets = [
      [topicProgressGroup(this.#topic.name), progress.topicOffset] as const,
      ...progress.takeSourceOffsets(),
    ]
    for (const [group, offset] of offsets) await this.#lock?.commit(group, new Map([[partition, offset]]))
  }

  /** Waits for the work, but only briefly once the signal has aborted or the lock is lost. Records any error as the failure. */
  async #awaitUnlessStopped(work: readonly Promise<void>[]): Promise<void> {
    const fail = (thrown: unknown): void => {
      this.#failure ??= toVltavaError(thrown)
    }
    const all = Promise.all(work).catch(fail)
    await this.#call.abort.step(() => Promise.race([all, this.#lockLost.promise])).catch(fail)
    if (this.#failure !== null)
      await settledWithin(this.#call.context.environment.clock, [all], STOP_GRACE_MS)
  }

  #failAt({ topic, partition, offset }: DeadLetter, thrown: unknown): void {
    const cause = toVltavaError(thrown)
    const skip = withOptions(`dlq skip ${operand(topic)}`, ` --letter ${partition}/${offset}`)
    const detail = `The dead letter at offset ${offset} of partition ${partition} in "${topic}" was not replayed, and stays pending. ${cause.message} To give it up: "vltava ${skip}".`
    const { code, definite } = cause
    this.#failure ??=
      code === 'ABORTED' || code === 'CLOSED' ? cause : new VltavaError(code, detail, { cause, definite })
  }
}

function newRound(): Round {
  return { entries: [], sends: [], keys: new Set() }
}
