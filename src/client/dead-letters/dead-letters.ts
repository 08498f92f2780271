// The public API of dead letters. It lists and counts them with a `LetterScan`, and replays or skips them with a `ReplayRun`. A letter is
// *pending* until it is replayed or skipped, and then *done*. Its *source* is the topic and group that it failed in. A *mark* records a
// letter that is done out of order.
import { recordSizeBytes } from '../../formats/record/batch-builder.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { isProgressGroup } from '../../model/group-names.ts'
import type { Offset } from '../../model/ids.ts'
import { DEAD_LETTER_LIST_MAX_BYTES } from '../../model/limits.ts'
import {
  deadLetterTopicName,
  hasDeadLetterPrefix,
  topicProgressGroup,
} from '../../model/queues/dead-letter-format.ts'
import { unlessCallEnded } from '../admin/admin-call.ts'
import type { CountsByTopic, PendingLettersQuery } from '../admin/queues/queue-description.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { type AbortOptions, SIGNAL_OPTION } from '../common/abort.ts'
import { resolveOptions } from '../common/options.ts'
import { TRANSACTION_WAIT_MS } from '../reads/transaction-wait.ts'
import {
  type DescribeDeadLettersOptions,
  LIST_OPTIONS,
  type ListDeadLettersOptions,
  READ_OPTIONS,
  REPLAY_OPTIONS,
  type ReplayDeadLettersOptions,
  resolveSelection,
  SELECTION_OPTIONS,
  type Selection,
  SKIP_OPTIONS,
  type SkipDeadLettersOptions,
  type StreamDeadLettersOptions,
} from './dead-letter-options.ts'
import {
  countUnmarked,
  type DeadLetter,
  type DeadLetterCall,
  type DeadLetterHost,
  findTopic,
  isSelected,
  type LetterScan,
  type MaybeHeldBack,
  marksEndOffset,
  type ScannedPartition,
  startLetterCall,
  startScan,
} from './letter-scan.ts'
import { type ReplayResult, requireAllLetters } from './replay-result.ts'
import { type ReplayPlan, ReplayRun } from './replay-run.ts'

const COUNTED_PAGES_MAX = 20
/** The pages that one count by source reads, besides the first of each partition. The console repeats it every few seconds. */
const SOURCE_COUNT_PAGES_MAX = 40

/** The counts of a whole dead-letter topic. */
export interface DeadLetterTopicDescription extends MaybeHeldBack {
  /** The name of the dead-letter topic. */
  readonly name: string
  /** The letters that are yet to be replayed or skipped. */
  readonly pending: number
  /** All letters that the topic still holds. */
  readonly total: number
  /** How many letters were deleted while pending. The next replay reports them too, and resets this count. */
  readonly expired: number
  /** Present if part of a large topic was counted by offsets, which include transaction markers and aborted letters. */
  readonly isUpperBound?: true
}

/** A row of `deadLetters.topics()`: the counts, or the reason that they could not be read. */
export type DeadLetterTopicListing =
  | (DeadLetterTopicDescription & { readonly error: null })
  | { readonly name: string; readonly error: VltavaError }

/** The result of `deadLetters.list()`. */
export interface DeadLetterList {
  /** Sorted by partition and offset. */
  readonly letters: readonly DeadLetter[]
  /** Whether there are more letters than `limit`, or than fit into 64 MiB. */
  readonly hasMore: boolean
}

/**
 * Lists and replays dead letters: `client.deadLetters`. Name a dead-letter topic with `deadLetterTopic`, or by the source `topic`
 * and the `group` that failed. With `deadLetterTopic`, those two options select among its letters.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * const client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const { letters } = await client.deadLetters.list({ topic: 'orders', group: 'billing' })
 * for (const { source } of letters) console.log(source?.offset, source?.error.message)
 * const { count } = await client.deadLetters.replay({ topic: 'orders', group: 'billing' })
 * console.log(`billing gets ${count} records again`)
 * await client.close()
 * ```
 */
export class DeadLetters {
  readonly #host: DeadLetterHost

  /** Internal; use `client.deadLetters`. */
  constructor(host: DeadLetterHost) {
    this.#host = host
  }

  /** Lists the topics whose name begins with `dlq.`, and any others that were replayed, with their counts. Sorted by name. ACLs can hide topics. */
  async topics(options: AbortOptions = {}): Promise<readonly DeadLetterTopicListing[]> {
    const { signal } = resolveOptions({ signal: SIGNAL_OPTION }, options, 'deadLetters.topics')
    const call = startLetterCall(this.#host, signal, 'deadLetters.topics')
    const topics = await call.abort.step(() => call.admin.listTopics())
    const groups = await listProgressGroups(call)
    const listings: DeadLetterTopicListing[] = []
    for (const { name } of topics) {
      if (!hasDeadLetterPrefix(name) && !groups.includes(topicProgressGroup(name))) continue
      try {
        listings.push({ ...(await describeTopic(call, name, groups)), error: null })
      } catch (thrown) {
        listings.push({ name, error: unlessCallEnded(thrown) })
      }
    }
    return listings
  }

  /**
   * Counts the letters of a whole dead-letter topic. `topic` and `group` only name it here.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION, TOPIC_AUTHORIZATION_FAILED, GROUP_AUTHORIZATION_FAILED, ABORTED
   */
  async describe(options: DescribeDeadLettersOptions): Promise<DeadLetterTopicDescription> {
    const { deadLetterTopic, signal } = resolveSelection(SELECTION_OPTIONS, options, 'deadLetters.describe')
    const call = startLetterCall(this.#host, signal, 'deadLetters.describe')
    return await describeTopic(call, deadLetterTopic, await listProgressGroups(call))
  }

  /**
   * Returns the oldest pending letters, partition by partition.
   * @throws VltavaError as `describe` does; TRANSACTION_STILL_OPEN if a transaction hides letters for 5 seconds
   */
  async list(options: ListDeadLettersOptions): Promise<DeadLetterList> {
    const selection = resolveSelection(LIST_OPTIONS, options, 'deadLetters.list')
    const letters: DeadLetter[] = []
    let bytes = 0
    const call = startLetterCall(this.#host, selection.signal, 'deadLetters.list')
    const scan = await startListing(call, selection)
    for await (const letter of streamLetters(call, scan, selection)) {
      bytes += recordSizeBytes(letter)
      if (letters.length === selection.limit || bytes > DEAD_LETTER_LIST_MAX_BYTES)
        return { letters, hasMore: true }
      letters.push(withOwnBytes(letter))
    }
    requireAllLetters(scan.heldBack)
    return { letters, hasMore: false }
  }

  /** Like `list`, but reads any number of letters page by page, up to the end of the topic as it was at the start. */
  async *stream(options: StreamDeadLettersOptions): AsyncIterableIterator<DeadLetter> {
    const selection = resolveSelection(READ_OPTIONS, options, 'deadLetters.stream')
    const call = startLetterCall(this.#host, selection.signal, 'deadLetters.stream')
    const scan = await startListing(call, selection)
    yield* streamLetters(call, scan, selection)
    requireAllLetters(scan.heldBack)
  }

  /**
   * Copies the pending letters to the retry topic of the group that failed, or with `toSource` to their source topic. Letters with
   * the same key keep their order. Letters that arrive during the call wait for the next one.
   *
   * The copies and the progress commit together in transactions. After any failure the next call resumes, and repeats no letter.
   * @throws VltavaError UNRELEASED_INSTANCE_ID while another replay of the topic runs; UNKNOWN_TOPIC_OR_PARTITION, also if a letter
   * has no retry topic; OFFSET_OUT_OF_RANGE if `letter` does not exist; DUPLICATE_RESOURCE if it is not pending;
   * TOPIC_AUTHORIZATION_FAILED, GROUP_AUTHORIZATION_FAILED, TRANSACTIONAL_ID_AUTHORIZATION_FAILED; TRANSACTION_ABORTED,
   * TRANSACTION_OUTCOME_UNKNOWN, ABORTED; or the error of a send.
   * POLICY_VIOLATION if a letter may be forged, unless `topic` and `group` name its source.
   * The message names the letter that failed, and says what was done until then.
   */
  async replay(options: ReplayDeadLettersOptions): Promise<ReplayResult> {
    const plan = resolveSelection(REPLAY_OPTIONS, options, 'deadLetters.replay')
    if (plan.again && plan.letter === null)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'deadLetters.replay: "again" needs the "letter" to send again.',
      )
    return await this.#run(
      { ...plan, action: plan.toSource ? 'to-source' : 'to-group' },
      'deadLetters.replay',
    )
  }

  /**
   * Gives up pending letters: moves the progress past them without copying them. They stay in the topic until retention ends.
   * @throws VltavaError as `replay` does; INVALID_ARGUMENT if `letter` would stay pending, as `staysPending` explains
   */
  async skip(options: SkipDeadLettersOptions): Promise<ReplayResult> {
    const plan = resolveSelection(SKIP_OPTIONS, options, 'deadLetters.skip')
    return await this.#run({ ...plan, action: 'skip', again: false, onProgress: null }, 'deadLetters.skip')
  }

  async #run(plan: ReplayPlan, name: string): Promise<ReplayResult> {
    const call = startLetterCall(this.#host, plan.signal, name)
    return await new ReplayRun(call, plan, await findDeadLetterTopic(call, plan.deadLetterTopic)).run()
  }
}

/** Counts a queue's pending dead letters by source topic, for `queues.describe`. A dead-letter topic that does not exist has none. */
export async function countPendingLetters(
  host: DeadLetterHost,
  { deadLetterTopic, group, topics, signal }: PendingLettersQuery,
): Promise<CountsByTopic> {
  const call = startLetterCall(host, signal, 'queues.describe')
  const counts = new Map(topics.map((topic) => [topic, 0]))
  try {
    const scan = await startScan(call, await findTopic(call, deadLetterTopic))
    requireAllLetters(scan.heldBack)
    const [only] = topics
    if (topics.length === 1 && deadLetterTopic === deadLetterTopicName(only!, group))
      return counts.set(only!, await countPending(scan))
    return new Map([...counts, ...(await countPendingBySource(scan, group, topics))])
  } catch (thrown) {
    if (toVltavaError(thrown).code === 'UNKNOWN_TOPIC_OR_PARTITION') return counts
    throw thrown
  }
}

/** The usual advice for a missing topic is to create it, which is wrong for a misspelled group. */
async function findDeadLetterTopic(call: DeadLetterCall, name: string): Promise<TopicView> {
  try {
    return await findTopic(call, name)
  } catch (thrown) {
    const cause = toVltavaError(thrown)
    if (cause.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw cause
    const detail = `The dead-letter topic "${name}" does not exist. Queues, and workers with the option deadLetter, create one named dlq.<topic>.<group>; "vltava dlq list" shows those that exist.`
    throw new VltavaError(cause.code, detail, { cause })
  }
}

/**
 * Replays store which letters are done as the committed offsets of progress groups: one for the whole dead-letter topic, and one for each
 * source, which is a topic together with the group that failed.
 */
async function listProgressGroups({ admin, abort }: DeadLetterCall): Promise<readonly string[]> {
  return (await abort.step(() => admin.groups.list())).map(({ group }) => group).filter(isProgressGroup)
}

async function startListing(call: DeadLetterCall, { deadLetterTopic }: Selection): Promise<LetterScan> {
  return await startScan(call, await findDeadLetterTopic(call, deadLetterTopic), TRANSACTION_WAIT_MS)
}

async function* streamLetters(
  call: DeadLetterCall,
  scan: LetterScan,
  selection: Selection & { readonly all: boolean },
): AsyncGenerator<DeadLetter> {
  const { deadLetterTopic, all } = selection
  for (const scanned of scan.partitions) {
    const { partition, committedOffset, endOffset } = scanned
    for await (const { letters, expired } of scan.pages(scanned, {
      from: all ? 0 : committedOffset,
      to: endOffset,
      selection,
    })) {
      if (expired > 0)
        call.context.environment.log.warn('dead-letters-expired', { deadLetterTopic, partition, expired })
      for (const letter of letters) {
        call.abort.throwIfAborted()
        if ((all || letter.isPending) && isSelected(letter.source, selection)) yield letter
      }
    }
  }
}

/** A record's bytes are views into its page. Without copies, a list that selects one letter of each page would keep all pages. */
function withOwnBytes(letter: DeadLetter): DeadLetter {
  const copy = (bytes: Uint8Array | null): Uint8Array | null => bytes && new Uint8Array(bytes)
  const headers = letter.headers.map(({ key, value }) => ({ key, value: copy(value) }))
  return { ...letter, key: copy(letter.key), value: copy(letter.value), headers }
}

/**
 * Letters before the committed offset of the topic's progress group are done. A later letter is pending, unless the progress group of its
 * source has passed it, or it has a mark, which records a single letter that was done out of order.
 */
async function describeTopic(
  call: DeadLetterCall,
  name: string,
  progressGroups: readonly string[],
): Promise<DeadLetterTopicDescription> {
  const scan = await startScan(call, await findDeadLetterTopic(call, name))
  const sourcePrefix = `${topicProgressGroup(name)}/`
  const hasSourceProgress = progressGroups.some((group) => group.startsWith(sourcePrefix))
  const counts = { pending: 0, total: 0, expired: 0 }
  let isExact = true
  for (const scanned of scan.partitions) {
    const { logStartOffset, committedOffset, endOffset } = scanned
    const from = Math.max(logStartOffset, committedOffset)
    const done = await countLetters(scan, scanned, {
      from: logStartOffset,
      to: Math.min(from, endOffset),
      readsAll: false,
    })
    const rest = await countLetters(scan, scanned, { from, to: endOffset, readsAll: hasSourceProgress })
    isExact &&= done.isExact && rest.isExact
    counts.total += done.total + rest.total
    // If the log starts after the committed offset, the letters in between were deleted while pending, except those with a mark.
    counts.expired += countUnmarked(scanned.marks, committedOffset, from)
    counts.pending += rest.total - rest.done
  }
  return { name, ...counts, ...scan.heldBack, ...(!isExact && { isUpperBound: true }) }
}

/**
 * Counts the letters in a range of offsets without reading all of them. A difference of offsets alone would also count transaction markers,
 * and aborted or erased letters. So it reads pages until offsets look like an exact count: the last page had a letter at every offset, no
 * mark follows, and no letter can be erased. It also stops after COUNTED_PAGES_MAX pages. It counts the rest by offsets, so it never counts
 * too few.
 * @param range `readsAll`: read every page, because sources have their own progress, and only a letter itself shows whether it is done
 * @returns `done`: how many of the letters that were read are not pending
 */
async function countLetters(
  scan: LetterScan,
  scanned: ScannedPartition,
  range: { readonly from: Offset; readonly to: Offset; readonly readsAll: boolean },
): Promise<{ readonly total: number; readonly done: number; readonly isExact: boolean }> {
  let [offset, total, done, pages] = [range.from, 0, 0, 0]
  for await (const { letters, nextOffset } of scan.pages(scanned, range)) {
    const hasGaps = letters.length < nextOffset - offset || scan.hasIndexedTopic
    offset = nextOffset
    total += letters.length
    done += letters.filter(({ isPending }) => !isPending).length
    const isMarkAhead = offset > scanned.committedOffset && offset < marksEndOffset(scanned.marks)
    if (!range.readsAll && (!(hasGaps || isMarkAhead) || ++pages === COUNTED_PAGES_MAX)) break
  }
  return { total: total + Math.max(0, range.to - offset), done, isExact: offset >= range.to }
}

/** Counts the pending letters of a topic with a single source, which has no progress of its own. */
async function countPending(scan: LetterScan): Promise<number> {
  let pending = 0
  for (const scanned of scan.partitions) {
    const from = Math.max(scanned.logStartOffset, scanned.committedOffset)
    const { total, done } = await countLetters(scan, scanned, {
      from,
      to: scanned.endOffset,
      readsAll: false,
    })
    pending += total - done
  }
  return pending
}

/**
 * Counts a group's pending letters in a topic that it may share with others. That takes reading every one of them.
 * @throws VltavaError POLICY_VIOLATION if there are too many
 */
async function countPendingBySource(
  scan: LetterScan,
  group: string,
  topics: readonly string[],
): Promise<ReadonlyMap<string, number>> {
  const counts = new Map<string, number>()
  let pagesLeft = SOURCE_COUNT_PAGES_MAX + scan.partitions.length
  for (const scanned of scan.partitions) {
    const from = Math.max(scanned.logStartOffset, scanned.committedOffset)
    for await (const { letters } of scan.pages(scanned, { from, to: scanned.endOffset })) {
      if (pagesLeft-- === 0) {
        const detail =
          'Too many are pending to tell the groups apart; "vltava dlq list" counts the whole topic.'
        throw new VltavaError('POLICY_VIOLATION', detail)
      }
      for (const { source, isPending } of letters)
        if (isPending && source?.group === group && topics.includes(source.topic))
          counts.set(source.topic, (counts.get(source.topic) ?? 0) + 1)
    }
  }
  return counts
}
