// All of a client's calls of `topic.waitForGroup()`, which waits until a consumer group has committed past given records (ADR 76). The
// calls for the same group and topic share one `OffsetWatch` and its requests, so any number of them leaves the connections free for other
// calls.
//
// The caller names the records by *receipts*, such as the results of their sends. From them come `args.topicIds` and the *targets*, which
// are the offsets that the group must commit. A watch polls the group's coordinator, removes the reached offsets from the `targets` of its
// waits, and settles a wait once none is left.

import { type Deferred, deferred } from '../../base/async/promises.ts'
import type { Timer } from '../../base/clock.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Admin } from '../admin/admin.ts'
import type { GroupDescription, GroupPartition } from '../admin/group-description.ts'
import { Call, fetchTopic } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type TopicView, UNKNOWN_TOPIC_WAIT_MS } from '../cluster/cluster-view.ts'
import { endOffsetQueries, queryOffsets } from '../cluster/partition-offsets.ts'
import { CallAbort } from '../common/abort.ts'
import { requireOwnRequest } from '../common/environment.ts'
import { closedError } from '../common/options.ts'
import { describeBlockingTransaction } from '../common/records.ts'
import { deletedTopicError, OffsetWatch, type Waiter, type WatchedGroup } from './offset-watch.ts'
import { invalidArgument, type PartitionPosition, type WaitArguments } from './wait-arguments.ts'

/** The most calls in progress at once. Each takes about 2 KB. */
const WAITS_MAX = 50_000
/** Pairs of group and topic that are awaited at once. Their polls take at most half of a connection's requests in flight. */
export const WATCHES_MAX = 256

const LOOKUP_RETRY_MS = 200

/** How long a call that has timed out may take to find the cause. */
const DIAGNOSIS_MAX_MS = 500
/**
 * The pause before a group is described to explain a timeout. Waits for a stalled group time out in large numbers, and the pause lets them
 * share one description.
 */
const DIAGNOSIS_DELAY_MS = 50

interface Wait extends Waiter {
  readonly args: WaitArguments
  readonly outcome: Deferred<void>
  timer: Timer
  /** null while the wait still looks up its topic and targets. `lookupError` is the last error of that lookup. */
  watch: OffsetWatch | null
  lookupError: VltavaError | null
}

interface WaitTargets {
  readonly topicId: TopicId
  readonly targets: readonly PartitionPosition[]
}

/** The group as it is after the timeout, or why that is unknown; null if there was no response in time. */
type GroupFinding = GroupDescription | VltavaError | null

export class GroupWaits {
  readonly #context: ClientContext
  readonly #topics = new SharedLookups(
    async (name) => (await fetchTopic(new Call(this.#context), name)).topic,
  )
  readonly #ends = new SharedLookups((name) => this.#fetchEnds(name))
  /** Waits that retry together also share their next lookup. */
  readonly #pauses = new SharedLookups(() => new Call(this.#context).pause(LOOKUP_RETRY_MS))
  readonly #descriptions: SharedLookups<GroupFinding>
  readonly #waits = new Set<Wait>()
  /** Idle watches stay until their place is needed, because they know their coordinator. */
  readonly #watches = new Map<string, OffsetWatch>()
  #isClosed = false

  constructor(context: ClientContext, admin: Admin) {
    this.#context = context
    this.#descriptions = new SharedLookups(async (group) => {
      await context.backoffSleeper.sleep(DIAGNOSIS_DELAY_MS)
      return await admin.groups.describe(group)
    })
    context.metadata.onNotification((change) => {
      for (const { coordinator } of this.#watches.values()) coordinator.applyMetadataChange(change)
    })
  }

  async wait(args: WaitArguments): Promise<void> {
    const { abortListeners, environment } = this.#context
    const abort = new CallAbort(abortListeners, args.signal, 'waitForGroup')
    abort.throwIfAborted()
    if (this.#isClosed) throw closedError('client')
    // In Cloudflare Workers, this throws if the client belongs to another HTTP request. Elsewhere it does nothing.
    requireOwnRequest(this.#context)
    if (this.#waits.size >= WAITS_MAX) throw overLimitError(`has ${WAITS_MAX} waits in progress`)
    const wait: Wait = {
      args,
      targets: args.targets ?? [],
      isForEnd: args.targets === null,
      outcome: deferred(),
      timer: environment.clock.setTimer(args.timeoutMs, () => this.#timeOut(wait)),
      watch: null,
      lookupError: null,
      settle: (error) => {
        if (!this.#forget(wait)) return
        if (error === null) wait.outcome.resolve()
        else wait.outcome.reject(error)
      },
    }
    this.#waits.add(wait)
    this.#start(wait).catch((thrown: unknown) => wait.settle(toVltavaError(thrown)))
    // This awaits the outcome. If the caller's signal aborts first, it calls the second function and rejects.
    await abort.step(
      () => wait.outcome.promise,
      () => this.#forget(wait),
    )
  }

  close(): void {
    this.#isClosed = true
    for (const wait of this.#waits) wait.settle(closedError('client'))
  }

  async #start(wait: Wait): Promise<void> {
    const { group, topic } = wait.args
    const { topicId, targets } = await this.#findTargets(wait)
    if (!this.#waits.has(wait)) return
    wait.targets = targets
    wait.watch = this.#watchFor({ group, topic, topicId })
    wait.watch.add(wait)
  }

  /**
   * Finds the topic's id, and the offset that the group must commit in each partition. If the caller named no records (`targets` is null),
   * those are the current ends. It retries temporary errors until the wait has ended.
   */
  async #findTargets(wait: Wait): Promise<WaitTargets> {
    const { args } = wait
    for (;;) {
      try {
        const { topic, targets } = args
        return targets === null
          ? await this.#ends.get(topic)
          : { topicId: await this.#findTopicId(args), targets }
      } catch (thrown) {
        const error = toVltavaError(thrown)
        if (!isTemporary(error)) throw error
        wait.lookupError = error
        if (!this.#waits.has(wait)) throw error
        await this.#pauses.get(args.topic)
      }
    }
  }

  async #findTopicId(args: WaitArguments): Promise<TopicId> {
    const { metadata, environment } = this.#context
    const cached = metadata.view.topic(args.topic)
    // Only a topic id in the receipt proves that the cached topic is not a deleted predecessor.
    if (cached !== null && args.topicIds.size > 0 && mismatchError(args, cached) === null)
      return cached.topicId
    // A receipt from another process may be newer than the metadata of the broker that responds.
    const deadlineMs = environment.clock.monotonicMs() + UNKNOWN_TOPIC_WAIT_MS
    for (;;) {
      const topic = await this.#topics.get(args.topic)
      const error = mismatchError(args, topic)
      if (error === null) return topic.topicId
      if (environment.clock.monotonicMs() >= deadlineMs) throw error
      await this.#pauses.get(args.topic)
    }
  }

  /**
   * The ends are the log end offsets. The high watermark can be below a record that was acknowledged with acks 1, and the last stable
   * offset below any record.
   */
  async #fetchEnds(name: string): Promise<WaitTargets> {
    const call = new Call(this.#context)
    const snapshot = await fetchTopic(call, name)
    const { topicId } = snapshot.topic
    const queries = endOffsetQueries(snapshot.topic)
    const targets: PartitionPosition[] = []
    for (const [partition, result] of await queryOffsets(call, snapshot, queries)) {
      if (result instanceof VltavaError) throw result
      if (result.logEndOffset > result.logStartOffset)
        targets.push({ partition, offset: result.logEndOffset, leaderEpoch: -1 })
    }
    return { topicId, targets: targets.toSorted((a, b) => a.partition - b.partition) }
  }

  /** Returns false if the wait had already ended. */
  #forget(wait: Wait): boolean {
    wait.timer.cancel()
    wait.watch?.remove(wait)
    return this.#waits.delete(wait)
  }

  #watchFor(watched: WatchedGroup): OffsetWatch {
    const key = `${watched.topicId}/${watched.group}`
    const existing = this.#watches.get(key)
    if (existing !== undefined) return existing
    if (this.#watches.size >= WATCHES_MAX) {
      const idle = [...this.#watches].find(([, { isIdle }]) => isIdle)
      if (idle === undefined) throw overLimitError(`waits for ${WATCHES_MAX} pairs of group and topic`)
      this.#watches.delete(idle[0])
    }
    const watch = new OffsetWatch(this.#context, watched)
    this.#watches.set(key, watch)
    return watch
  }

  /** The wait stays in its watch during the diagnosis, so a commit in that time still resolves it. */
  #timeOut(wait: Wait): void {
    const { args, watch } = wait
    const fail = (finding: GroupFinding): void => wait.settle(timeoutError(args, wait.targets, finding))
    if (watch === null) fail(wait.lookupError)
    else if (watch.lastError !== null) fail(watch.lastError)
    else {
      wait.timer = this.#context.environment.clock.setTimer(DIAGNOSIS_MAX_MS, () => fail(null))
      this.#descriptions.get(args.group).then(fail, (thrown: unknown) => fail(toVltavaError(thrown)))
    }
  }
}

/**
 * Lets any number of callers share one lookup at a time for each key. A caller never gets the result of a lookup that began before
 * its call, which could miss the caller's own write.
 */
class SharedLookups<T> {
  readonly #lookUp: (key: string) => Promise<T>
  readonly #running = new Map<string, Promise<T>>()
  readonly #queued = new Map<string, Promise<T>>()

  constructor(lookUp: (key: string) => Promise<T>) {
    this.#lookUp = lookUp
  }

  get(key: string): Promise<T> {
    const queued = this.#queued.get(key)
    if (queued !== undefined) return queued
    const start = (): Promise<T> => {
      const running = this.#lookUp(key).finally(() => this.#running.delete(key))
      this.#queued.delete(key)
      this.#running.set(key, running)
      return running
    }
    const next = Promise.resolve(this.#running.get(key)).then(start, start)
    this.#queued.set(key, next)
    return next
  }
}

function overLimitError(state: string): VltavaError {
  const detail = `waitForGroup: this client ${state}, the most allowed. Try again later, or use shorter timeouts.`
  return new VltavaError('SERVER_BUSY', detail)
}

/** `fetchTopic` has already retried these two errors for as long as any other call would. */
function isTemporary({ retriable, code }: VltavaError): boolean {
  return retriable && code !== 'UNKNOWN_TOPIC_OR_PARTITION' && code !== 'BOOTSTRAP_UNREACHABLE'
}

function mismatchError({ topicIds, targets }: WaitArguments, topic: TopicView): VltavaError | null {
  const { name, topicId, partitions } = topic
  if ([...topicIds].some((id) => id !== topicId)) return deletedTopicError(name)
  const missing = targets?.find(({ partition }) => partition >= partitions.length)
  if (missing === undefined) return null
  return invalidArgument(
    `the receipt names partition ${missing.partition} of topic "${name}", which has ${partitions.length}.`,
  )
}

/**
 * Explains why a wait has timed out. A *target* is the offset after an awaited record, which the group's committed offset must reach.
 * @param targets the offsets that were not reached; empty if the wait did not get as far as to know them
 */
function timeoutError(
  { group, topic, timeoutMs }: WaitArguments,
  targets: readonly PartitionPosition[],
  finding: GroupFinding,
): VltavaError {
  const [first] = targets
  const others = targets.length > 1 ? ` (the first of ${targets.length} such partitions)` : ''
  const record =
    first === undefined ? 'the records' : `offset ${first.offset - 1} in partition ${first.partition}`
  const summary = `waitForGroup: timed out after ${timeoutMs} ms waiting for group "${group}" to commit past ${record} of topic "${topic}"${others}.`
  const cause = finding instanceof VltavaError ? finding : undefined
  return new VltavaError('REQUEST_TIMED_OUT', `${summary} ${explain(topic, first, finding)}`, {
    definite: true,
    cause,
  })
}

function explain(topic: string, target: PartitionPosition | undefined, finding: GroupFinding): string {
  if (finding instanceof VltavaError)
    return finding.code === 'GROUP_ID_NOT_FOUND'
      ? 'The group does not exist. Check its name, and that its worker has started.'
      : `Its progress is unknown: ${finding.message}`
  if (finding === null || target === undefined)
    return 'Its progress is unknown, because the cluster did not respond in time. Check the bootstrap addresses, and run: vltava cluster health'
  const state = finding.partitions.find((one) => one.topic === topic && one.partition === target.partition)
  const position = state?.position ?? null
  const standing =
    position === null ? 'It has no committed offset there.' : `Its committed offset is ${position}.`
  return `${standing} ${causeInLog(target, state) ?? causeInGroup(topic, finding, state)}`
}

function causeInLog({ offset }: PartitionPosition, state: GroupPartition | undefined): string | null {
  if (state === undefined) return null
  const { position, logStartOffset, highWatermark, blockedBy } = state
  if (highWatermark === null || logStartOffset === null)
    return 'The leader of the partition does not respond. Run: vltava cluster health'
  if (offset > highWatermark)
    return `Consumers can read only below offset ${highWatermark}: the record is not replicated yet, was lost, or belongs to an earlier topic of this name.`
  if (position !== null && position >= offset)
    return 'That commit came just too late, or is from before the log was truncated.'
  if (offset <= logStartOffset)
    return `The record has been deleted: the log starts at offset ${logStartOffset}.`
  if (blockedBy === null) return null
  return `It is held up by ${describeBlockingTransaction(blockedBy)}. If that transaction is yours, wait only after it has committed.`
}

function causeInGroup(
  topic: string,
  { members, kind }: GroupDescription,
  state: GroupPartition | undefined,
): string {
  if (members.length === 0)
    return 'The group has no members. Start its worker, or see `worker.done` for why it stopped.'
  if (!members.some(({ topics }) => topics.includes(topic)))
    return 'None of its members subscribes to this topic. Check the name of the group.'
  const owner = members.find(({ memberId }) => memberId === state?.memberId)
  if (owner === undefined) return 'The partition has no owner, because the group is rebalancing.'
  const member = `The partition's owner, client "${owner.clientId}" at ${owner.host},`
  if (!owner.isConnected) return `${member} has lost its connection.`
  return kind === 'classic'
    ? `${member} is a Kafka consumer that is behind or has not committed yet. Check its auto.commit.interval.ms.`
    : `${member} is behind, has a slow or failing handler, or has not committed yet.`
}
