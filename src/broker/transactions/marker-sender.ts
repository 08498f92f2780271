// Carries out the commits and aborts that the transaction coordinator has stored. It sends a *marker*, the control batch that ends a
// transaction in one partition, to the current leader of each of the transaction's partitions, and retries until the marker is committed.

import { ADAPTIVE_TIMEOUT_MAX_MS, AdaptiveTimeout } from '../../base/async/adaptive-timeout.ts'
import type { Task, TaskScope } from '../../base/async/task-scope.ts'
import { type Backoff, backoffDelayMs } from '../../base/backoff.ts'
import { RateLimitedLog } from '../../base/rate-limited-log.ts'
import { partitionOf } from '../../core/metadata/cluster-image.ts'
import type { TransactionMetadata, TransactionPartition } from '../../core/transactions/transactional-id.ts'
import { fromWireError, type WireError } from '../../formats/protocol/error-schema.ts'
import { writeMarkers } from '../../formats/protocol/transactions/peer-apis.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { PeerRequestBatcher, RESPONSE_GRACE_MS } from '../cluster/peers.ts'
import type { ShardLoader } from '../coordinator-runtime/shard-loader.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { MarkerGate } from './marker-gate.ts'
import type { MarkerRequest } from './marker-writer.ts'

const TASK: Task<VltavaError> = {
  name: 'transaction-marker',
  onError: { retry: VltavaError, backoff: { baseMs: 10, maxMs: 1_000 } },
}
/** Short, so that a hung leader is left soon. It doubles after each timeout, or a slow partition would never be fast enough. */
const TIMEOUT: Backoff = { baseMs: 1_000, maxMs: ADAPTIVE_TIMEOUT_MAX_MS }
/** A delayed marker is logged only after this long, which is more than an ordinary failover takes. */
const WARN_AFTER_MS = 10_000

type MarkerSenderOptions = Omit<FeatureContext, 'settings'>

type Leadership = Pick<ShardLoader, 'hasEnded' | 'role'>

interface MarkerAttempt extends MarkerRequest {
  readonly timeoutMs: number
}

export class MarkerSender {
  readonly #options: MarkerSenderOptions
  readonly #batcher = new PeerRequestBatcher<MarkerAttempt, WireError | null>({
    send: (brokerId, markers) => this.#request(brokerId, markers),
  })
  readonly #tasks: TaskScope
  readonly #warnings: RateLimitedLog
  /** The timeout for each leader, learned from its earlier markers. Otherwise each transaction would time out at a slow leader first. */
  readonly #timeouts = new Map<NodeId, AdaptiveTimeout>()
  #nextSequence = 0

  constructor(options: MarkerSenderOptions) {
    this.#options = options
    this.#tasks = options.tasks.child()
    this.#warnings = new RateLimitedLog(options.environment)
  }

  /**
   * Resolves when every partition has its marker, or when the coordinator's leadership has ended.
   * @param gate is told which partitions still lack their marker, because a cut must wait for those
   */
  async send(
    prepared: TransactionMetadata,
    leadership: Leadership,
    gate: Pick<MarkerGate, 'awaits'>,
  ): Promise<void> {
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
    leadership: Leadership,
  ): Promise<void> {
    const { environment, newestImage } = this.#options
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
    const brokerEpoch = this.#options.brokerEpoch()
    if (brokerEpoch === null) throw new VltavaError('BROKER_FENCED')
    const timeoutMs = Math.max(...markers.map((marker) => marker.timeoutMs))
    const request = { brokerEpoch, sequence: this.#nextSequence++, timeoutMs, markers }
    const timeout = { timeoutMs: timeoutMs + RESPONSE_GRACE_MS }
    return (await this.#options.peers.toBroker(brokerId, writeMarkers, request, timeout)).body.errors
  }
}
