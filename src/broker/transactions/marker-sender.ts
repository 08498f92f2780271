// Carries out the commits and aborts that the transaction coordinator has stored. It sends a *marker*, the control batch that ends a
// transaction in one partition, to the current leader of each of the transaction's partitions, and retries until the marker is committed.
//
// `MarkerGate` holds markers back during a *cut*, in which a backup or a standby (a node that copies the whole cluster) gets one end offset
// for each partition.

import { ADAPTIVE_TIMEOUT_MAX_MS, AdaptiveTimeout } from '../../base/async/deadlines.ts'
import { type Deferred, deferred } from '../../base/async/promises.ts'
import type { Task, TaskScope } from '../../base/async/task-scope.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { RateLimitedLog } from '../../base/log.ts'
import { type Backoff, backoffDelayMs } from '../../base/pacing.ts'
import { partitionOf } from '../../core/metadata/cluster-image.ts'
import type { TransactionMetadata, TransactionPartition } from '../../core/transactions/transactional-id.ts'
import { fromWireError, type WireError } from '../../formats/protocol/api.ts'
import { writeMarkers } from '../../formats/protocol/peer/transactions.ts'
import { VltavaError } from '../../model/errors.ts'
import { type NodeId, type PartitionKey, partitionKey, type TopicPartition } from '../../model/ids.ts'
import { PeerRequestBatcher, RESPONSE_GRACE_MS } from '../cluster/peers.ts'
import type { ShardLoader } from '../coordinator-runtime/shard-loader.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { MarkerRequest } from './marker-writer.ts'

const TASK: Task<VltavaError> = {
  name: 'transaction-marker',
  onError: { retry: VltavaError, backoff: { baseMs: 10, maxMs: 1_000 } },
}
/** Short, so that a hung leader is left soon. It doubles after each timeout, or a slow partition would never be fast enough. */
const TIMEOUT: Backoff = { baseMs: 1_000, maxMs: ADAPTIVE_TIMEOUT_MAX_MS }
/** A delayed marker is logged only after this long, which is more than an ordinary failover takes. */
const WARN_AFTER_MS = 10_000

interface MarkerAttempt extends MarkerRequest {
  readonly timeoutMs: number
}

export class MarkerSender {
  readonly #context: FeatureContext
  readonly #batcher = new PeerRequestBatcher<MarkerAttempt, WireError | null>({
    send: (brokerId, markers) => this.#request(brokerId, markers),
  })
  readonly #tasks: TaskScope
  readonly #warnings: RateLimitedLog
  /** The timeout for each leader, learned from its earlier markers. Otherwise each transaction would time out at a slow leader first. */
  readonly #timeouts = new Map<NodeId, AdaptiveTimeout>()
  #nextSequence = 0

  constructor(context: FeatureContext) {
    this.#context = context
    this.#tasks = context.tasks.child()
    this.#warnings = new RateLimitedLog(context.environment)
  }

  /**
   * Resolves when every partition has its marker, or when the coordinator's leadership has ended.
   * @param gate is told which partitions still lack their marker, because a cut must wait for those
   */
  async send(prepared: TransactionMetadata, leadership: ShardLoader, gate: MarkerGate): Promise<void> {
    const unmarked = new Set(prepared.partitions)
    gate.awaits(prepared, unmarked)
    await Promise.all(
      prepared.partitions.map(async (target) => {
        await this.#sendUntilCommitted(prepared, target, leadership)
        unmarked.delete(target)
        gate.awaits(prepared, unmarked)
      }),
    )
  }

  /** Call when leaders may have changed, or a coordinator's leadership has ended. */
  retryNow(): void {
    this.#tasks.wake()
  }

  async #sendUntilCommitted(
    { transactionalId, producerId, producerEpoch, state, version }: TransactionMetadata,
    target: TransactionPartition,
    leadership: ShardLoader,
  ): Promise<void> {
    const { environment, newestImage } = this.#context
    const { topic, topicId, partition } = target
    const { partition: coordinatorPartition, leaderEpoch: coordinatorEpoch } = leadership.role
    const commit = state === 'prepare-commit'
    const warnAtMs = environment.clock.monotonicMs() + WARN_AFTER_MS
    let timeoutCount = 0
    await this.#tasks.retry(TASK, async (run) => {
      if (leadership.hasEnded) return run.skip()
      const current = partitionOf(newestImage(), target)
      // The image includes the coordinator's election, and so the creation of every topic in its transactions.
      // So a missing topic was deleted. A new topic with its name has another id (TX-27).
      if (!current) return
      const { leader, leaderEpoch } = current
      try {
        if (leader === null) throw new VltavaError('LEADER_NOT_AVAILABLE')
        const timeout = this.#timeouts.get(leader) ?? new AdaptiveTimeout(environment.clock)
        this.#timeouts.set(leader, timeout)
        const startedAtMs = environment.clock.monotonicMs()
        const error = await this.#batcher.send(leader, {
          topicId,
          partition,
          leaderEpoch,
          producerId,
          producerEpoch,
          commit,
          version,
          coordinatorPartition,
          coordinatorEpoch,
          timeoutMs: timeout.atLeast(backoffDelayMs(TIMEOUT, timeoutCount + 1)),
        })
        if (error !== null) throw fromWireError(error)
        timeout.recordSince(startedAtMs)
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        // The partition is already in a later transaction of this producer, so this one has ended there.
        if (error.code === 'INVALID_PRODUCER_EPOCH' || leadership.hasEnded) return run.skip()
        if (environment.clock.monotonicMs() >= warnAtMs)
          this.#warnings.warn('transaction-marker-delayed', {
            transactionalId,
            topic,
            partition,
            reason: error.message,
          })
        if (partitionOf(newestImage(), target)?.leaderEpoch !== leaderEpoch) run.failureCount = 0
        else if (error.code === 'REQUEST_TIMED_OUT') timeoutCount++
        throw error
      }
    })
  }

  async #request(
    brokerId: NodeId,
    markers: readonly MarkerAttempt[],
  ): Promise<readonly (WireError | null)[]> {
    const brokerEpoch = this.#context.brokerEpoch()
    if (brokerEpoch === null) throw new VltavaError('BROKER_FENCED')
    const timeoutMs = Math.max(...markers.map((marker) => marker.timeoutMs))
    const request = { brokerEpoch, sequence: this.#nextSequence++, timeoutMs, markers }
    const timeout = { timeoutMs: timeoutMs + RESPONSE_GRACE_MS }
    return (await this.#context.peers.toBroker(brokerId, writeMarkers, request, timeout)).body.errors
  }
}

interface Hold {
  readonly holdId: string
  readonly lease: Timer
  /** Resolves to true once the earlier decisions have all their markers; to false if the hold ends first. */
  readonly drained: Deferred<boolean>
  readonly released: Deferred<void>
  /** The decisions that have entered during the hold. This broker writes their markers only when the hold has ended. */
  readonly waiting: object[]
  readonly omitted: ReadonlySet<PartitionKey>
}

/**
 * A cut must not split a transaction. So during the cut every coordinator starts a hold: the markers of new decisions (commits and aborts)
 * wait, and those of earlier decisions are finished. While every coordinator holds, each transaction has all of its markers or none. A hold
 * ends by itself after a time limit, its lease.
 */
export class MarkerGate {
  readonly #clock: Clock
  #hold: Hold | null = null
  /** The decisions that may have some of their markers. */
  readonly #inFlight = new Set<object>()
  /** The decisions that were still in flight when a hold expired. Until they end, another hold would stop all transactions in vain. */
  readonly #stuck = new Set<object>()
  /** For each decision, the partitions that still lack its marker. A decision that `awaits` has not reported yet counts as lacking all. */
  readonly #unmarked = new Map<object, ReadonlySet<TopicPartition>>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** null unless markers are held. */
  get whenReleased(): Promise<void> | null {
    return this.#hold?.released.promise ?? null
  }

  /** Call as soon as a decision is made or loaded. Await the result before its first marker, and before `leave`. */
  enter(decision: object): Promise<void> | null {
    if (this.#hold === null) this.#inFlight.add(decision)
    else this.#hold.waiting.push(decision)
    return this.whenReleased
  }

  /** Reports the partitions that still lack the marker of a decision that is safely stored. */
  awaits(decision: object, unmarked: ReadonlySet<TopicPartition>): void {
    this.#unmarked.set(decision, unmarked)
    this.#checkDrained()
  }

  /** Call when no more markers of the decision will be written. */
  leave(decision: object): void {
    this.#inFlight.delete(decision)
    this.#stuck.delete(decision)
    this.#unmarked.delete(decision)
    this.#checkDrained()
  }

  /**
   * Resolves once the earlier decisions have all their markers. Holds never overlap, so one lease bounds a transaction's delay.
   * @param omitted the partitions that the backup leaves out, and whose markers it does not wait for
   */
  async hold(holdId: string, leaseMs: number, omitted: ReadonlySet<PartitionKey> = new Set()): Promise<void> {
    if (this.#hold !== null) throw new VltavaError('SERVER_BUSY', 'Markers are already held for another cut.')
    if (this.#lacksMarkers(this.#stuck, omitted)) throw markersPendingError()
    const lease = this.#clock.setTimer(leaseMs, () => {
      for (const decision of this.#inFlight) this.#stuck.add(decision)
      this.release(holdId)
    })
    const drained = deferred<boolean>()
    this.#hold = { holdId, lease, drained, released: deferred(), waiting: [], omitted }
    if (this.#lacksMarkers(this.#inFlight, omitted) && !(await drained.promise)) throw markersPendingError()
  }

  /** Returns whether the hold lasted until now. */
  release(holdId: string): boolean {
    const hold = this.#hold
    if (hold?.holdId !== holdId) return false
    this.#hold = null
    for (const decision of hold.waiting) this.#inFlight.add(decision)
    hold.lease.cancel()
    hold.drained.resolve(false)
    hold.released.resolve()
    return true
  }

  stop(): void {
    if (this.#hold !== null) this.release(this.#hold.holdId)
  }

  #checkDrained(): void {
    const hold = this.#hold
    if (hold !== null && !this.#lacksMarkers(this.#inFlight, hold.omitted)) hold.drained.resolve(true)
  }

  #lacksMarkers(decisions: ReadonlySet<object>, omitted: ReadonlySet<PartitionKey>): boolean {
    for (const decision of decisions) {
      const unmarked = this.#unmarked.get(decision)
      if (unmarked === undefined) return true
      for (const { topicId, partition } of unmarked)
        if (!omitted.has(partitionKey(topicId, partition))) return true
    }
    return false
  }
}

function markersPendingError(): VltavaError {
  return new VltavaError(
    'CONCURRENT_TRANSACTIONS',
    'A transaction is still waiting for its markers. `vltava transaction list` shows it.',
  )
}
