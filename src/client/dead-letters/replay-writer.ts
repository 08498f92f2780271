// Writes the transactions of one replay. A replay sends copies of dead letters to a destination topic, so that they are handled again. Each
// transaction commits the copies of some letters together with the offsets that mark those letters as done, which are the *progress*.
//
// The `ReplayLock` admits one replay at a time for each dead-letter topic. In addition, all replays of a topic share one transactional id.
// Taking that id ends the open transaction of a replay that crashed, and keeps a replay that only seemed dead from committing. So no
// earlier replay can change the progress once `open` has returned.
import { deferred } from '../../base/async/promises.ts'
import { InterruptibleSleep, settledWithin } from '../../base/async/waiting.ts'
import { randomId } from '../../base/random.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { groupHeartbeat, leaveGroup } from '../../formats/protocol/groups.ts'
import { type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import { topicProgressGroup } from '../../model/queues/dead-letter-format.ts'
import { type Attempt, Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { Coordinator } from '../cluster/coordinator.ts'
import { LEAVE_TIMEOUT_MS } from '../cluster/heartbeat-loop.ts'
import type { ProducerRecord } from '../common/records.ts'
import type { TransactionOptions } from '../transactions/transaction.ts'
import { TransactionPool } from '../transactions/transaction-pool.ts'
import { transactionStep } from '../transactions/transactional-producer.ts'
import type { DeadLetterCall, ProgressOffset } from './letter-scan.ts'

/** After a crash, consumers of the destinations wait this long, unless the next replay starts sooner. */
const TRANSACTION_TIMEOUT_MS = 30_000
/** How long a stopped replay waits for its transaction, so that it can report an exact count. */
const STOP_GRACE_MS = 2_000

/** Errors that concern one copy or its destination, so that other letters can succeed. */
const REFUSALS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'INVALID_ARGUMENT',
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
  'MESSAGE_TOO_LARGE',
  'RECORD_TOO_LARGE',
  'TOPIC_AUTHORIZATION_FAILED',
])

type OffsetsByGroup = ReadonlyMap<string, ReadonlyMap<PartitionIndex, ProgressOffset>>
type Confirmation = () => Promise<VltavaError | null>

export class ReplayWriter {
  readonly #call: DeadLetterCall
  readonly #topic: TopicView
  readonly #lock: ReplayLock
  readonly #lockLost = deferred<never>()
  readonly #pool: TransactionPool
  readonly #options: TransactionOptions

  constructor(call: DeadLetterCall, topic: TopicView) {
    this.#call = call
    this.#topic = topic
    this.#lock = new ReplayLock(call.context, topic, this.#lockLost.reject)
    this.#pool = new TransactionPool({
      ...call.context,
      compressToFit: true,
      writeTimeoutMs: TRANSACTION_TIMEOUT_MS,
    })
    this.#options = { transactionalId: topicProgressGroup(topic.name) }
  }

  /** Takes the lock, and then the transactional id. In this order, a second replay is refused instead of fencing one that runs. */
  async open(): Promise<void> {
    await this.#unlessStopped(() => this.#lock.acquire())
    await this.#unlessStopped(() => this.#pool.prepare(this.#options))
  }

  /**
   * Writes the copies and the offsets in one transaction. Returns null once it is committed. If a copy is refused, it commits nothing and
   * returns that error. Throws any other failure.
   * @param confirm is called once the copies are stored. It refuses them by resolving to an error.
   */
  async commit(
    copies: readonly ProducerRecord[],
    offsets: OffsetsByGroup,
    confirm?: Confirmation,
  ): Promise<VltavaError | null> {
    this.#call.abort.throwIfAborted()
    const committing = this.#commit(copies, offsets, confirm)
    try {
      return await this.#unlessStopped(() => committing)
    } catch (stop) {
      // The call was aborted, the lock was lost, or the commit has failed. The transaction gets a moment to end, and counts if it has
      // committed after all.
      await this.#pool.close(STOP_GRACE_MS)
      const error = await committing.catch(toVltavaError)
      if (error?.code === 'TRANSACTION_OUTCOME_UNKNOWN') throw error
      if (error !== null) throw stop
      return null
    }
  }

  /** Never rejects. */
  async close(): Promise<void> {
    await this.#pool.close(0)
    await this.#lock.release()
  }

  async #commit(
    copies: readonly ProducerRecord[],
    offsets: OffsetsByGroup,
    confirm?: Confirmation,
  ): Promise<VltavaError | null> {
    const { topicId } = this.#topic
    let areCopiesStored = copies.length === 0
    let refusal: VltavaError | null | undefined
    try {
      await this.#pool.run(async (tx) => {
        await Promise.all(copies.map((copy) => tx.send(copy)))
        areCopiesStored = true
        refusal = await confirm?.()
        if (refusal) throw refusal
        for (const [groupId, byPartition] of offsets) {
          const positions = [...byPartition].map(([partition, { offset, metadata }]) => {
            return { topicId, partition, offset, leaderEpoch: -1, rewind: false, metadata }
          })
          await tx.commitGroupOffsets({ groupId, member: this.#lock.memberIn(groupId), positions })
        }
      }, this.#options)
      return null
    } catch (thrown) {
      if (refusal) return refusal
      const cause = this.#lock.explain(thrown)
      if (!areCopiesStored && REFUSALS.has(cause.code)) return cause
      if (cause.code !== 'TRANSACTION_OUTCOME_UNKNOWN') throw cause
      const detail =
        'The last commit was not confirmed, so more letters may be done. Replaying the pending letters again causes no duplicates.'
      throw new VltavaError(cause.code, detail, { cause })
    }
  }

  #unlessStopped<T>(start: () => Promise<T>): Promise<T> {
    return this.#call.abort.step(() => Promise.race([this.#lockLost.promise, start()]))
  }
}

const INSTANCE_ID = 'replay'
/** The heartbeat interval while the coordinator has not assigned all partitions yet. */
const ASSIGNMENT_POLL_MS = 100

type Heartbeat = ResponseOf<typeof groupHeartbeat>

/**
 * Lets one replay at a time work on a dead-letter topic. The lock is a static membership in the topic's *progress group*, the consumer
 * group whose committed offsets record how far replays have come. Every replay joins it under the same instance id. So the coordinator
 * refuses a second replay while the first is connected, admits one at once after a crash, and fences the commits of a replay that was
 * replaced.
 */
class ReplayLock {
  readonly #context: ClientContext
  readonly #topic: TopicView
  readonly #groupId: string
  readonly #memberId: string
  readonly #coordinator: Coordinator
  readonly #sleeper: InterruptibleSleep
  readonly #acquired = deferred<void>()
  readonly #onLost: (error: VltavaError) => void
  #lastHeartbeat: Heartbeat | null = null
  #stopWatchingConnection: (() => void) | null = null
  #heartbeatLoop: Promise<void> = Promise.resolve()

  /** @param onLost called if the lock cannot be acquired, or is lost later */
  constructor(context: ClientContext, topic: TopicView, onLost: (error: VltavaError) => void) {
    this.#context = context
    this.#topic = topic
    this.#groupId = topicProgressGroup(topic.name)
    this.#memberId = randomId(context.environment.random)
    this.#coordinator = new Coordinator(context, this.#groupId, { create: true })
    this.#sleeper = new InterruptibleSleep(context.environment.clock)
    this.#onLost = onLost
  }

  /**
   * Joins the group, and resolves once all partitions of the topic are assigned to this member. Heartbeats keep the lock until `release`.
   */
  acquire(): Promise<void> {
    this.#heartbeatLoop = this.#runHeartbeatLoop().catch((thrown: unknown) => {
      const error = this.explain(thrown)
      this.#acquired.reject(error)
      if (!this.#sleeper.isStopped) this.#onLost(error)
    })
    return this.#acquired.promise
  }

  /**
   * The member as which a replay commits offsets in the topic's progress group. A replay also commits in a further group for each source,
   * which is the topic and group that a letter failed in. It is no member of those groups, so the result is null for them.
   */
  memberIn(groupId: string): { readonly memberId: string; readonly memberEpoch: number } | null {
    return groupId === this.#groupId
      ? { memberId: this.#memberId, memberEpoch: this.#lastHeartbeat!.memberEpoch }
      : null
  }

  /** Never rejects. */
  async release(): Promise<void> {
    this.#sleeper.stop()
    await settledWithin(this.#context.environment.clock, [this.#leave()], LEAVE_TIMEOUT_MS)
    this.#stopWatchingConnection?.()
    this.#coordinator.close()
  }

  async #leave(): Promise<void> {
    const call = new Call(this.#context, LEAVE_TIMEOUT_MS)
    // Wait for a join in flight, which could otherwise undo the leave.
    if (this.#lastHeartbeat === null) await this.#heartbeatLoop
    if (this.#lastHeartbeat === null) return
    const request = { groupId: this.#groupId, memberId: this.#memberId, willReturn: false }
    await call.send(leaveGroup, request, this.#coordinator)
  }

  async #runHeartbeatLoop(): Promise<void> {
    let assigning: Call | null = null
    while (!this.#sleeper.isStopped) {
      const response = await transactionStep(this.#context).exchange(this.#coordinator, (attempt) =>
        this.#heartbeat(attempt),
      )
      assigning ??= transactionStep(this.#context)
      this.#lastHeartbeat = response
      const isAssigned = (response.assignment[0]?.partitions.length ?? 0) >= this.#topic.partitions.length
      if (isAssigned) this.#acquired.resolve()
      else if (response.missingTopics.length > 0 || assigning.isExpired) {
        const detail = `Group "${this.#groupId}" did not get the partitions of "${this.#topic.name}". The topic must exist, and only replays may use that group.`
        throw new VltavaError('STALE_MEMBER_EPOCH', detail)
      }
      await this.#sleeper.sleep(isAssigned ? response.heartbeatIntervalMs : ASSIGNMENT_POLL_MS)
    }
  }

  async #heartbeat({ connection, send }: Attempt): Promise<Heartbeat> {
    if (this.#sleeper.isStopped) throw new VltavaError('CLOSED')
    // A disconnected member can be replaced, so reconnect at once. This also ends the replay when its client is closed.
    this.#stopWatchingConnection?.()
    this.#stopWatchingConnection = connection.onClose(() => this.#sleeper.wake())
    const { clientId, rack, requestTimeoutMs } = this.#context.settings
    const { memberEpoch = 0, assignment = [] } = this.#lastHeartbeat ?? {}
    const request = {
      groupId: this.#groupId,
      memberId: this.#memberId,
      memberEpoch,
      instanceId: INSTANCE_ID,
      clientId,
      rack,
      topics: [this.#topic.name],
      assignor: null,
      rebalanceTimeoutMs: requestTimeoutMs,
      owned: assignment.map(({ topicId, partitions }) => ({ topicId, partitions })),
    }
    return await send(groupHeartbeat, request)
  }

  /** Restates the errors that mean another replay has the lock. */
  explain(thrown: unknown): VltavaError {
    const cause = toVltavaError(thrown)
    const { name } = this.#topic
    if (cause.code === 'UNRELEASED_INSTANCE_ID') {
      const detail = `Another replay of "${name}" is running. Wait until it ends; "vltava group describe ${this.#groupId}" shows its host.`
      return new VltavaError(cause.code, detail, { cause, retriable: true })
    }
    if (!/^(FENCED_INSTANCE_ID|FENCED_MEMBER_EPOCH|UNKNOWN_MEMBER_ID|PRODUCER_FENCED)$/.test(cause.code))
      return cause
    const detail = `This replay of "${name}" lost contact with the cluster, and another may have taken over. Run it again.`
    return new VltavaError(cause.code, detail, { cause })
  }
}
