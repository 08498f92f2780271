// Writes the transactions of one replay. A replay sends copies of dead letters to a destination topic, so that they are handled again. Each
// transaction commits the copies of some letters together with the offsets that mark those letters as done, which are the *progress*.
//
// The `ReplayLock` admits one replay at a time for each dead-letter topic. In addition, all replays of a topic share one transactional id.
// Taking that id ends the open transaction of a replay that crashed, and keeps a replay that only seemed dead from committing. So no
// earlier replay can change the progress once `open` has returned.
import { deferred } from '../../base/async/deferred.ts'
import type { ErrorName } from '../../model/error-codes.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import { topicProgressGroup } from '../../model/queues/progress-groups.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import type { ProducerRecord } from '../common/records.ts'
import type { TransactionOptions } from '../transactions/transaction.ts'
import { TransactionPool } from '../transactions/transaction-pool.ts'
import type { DeadLetterCall, ProgressOffset } from './letter-scan.ts'
import { ReplayLock } from './replay-lock.ts'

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
    this.#pool = new TransactionPool(call.context, {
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
