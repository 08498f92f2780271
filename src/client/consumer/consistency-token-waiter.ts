// Implements the `after` option: a partition is fetched only once a replica has the records named by that consistency token.
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import type { IsolationLevel } from '../../model/transactions/transaction.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { BrokerView, TopicView } from '../cluster/cluster-view.ts'
import { EMPTY_READ_RANGE, isTokenError, REPLICA_WAIT_MAX_MS, readReplica } from '../reads/replica-read.ts'
import type { TokenPositions } from '../reads/token-positions.ts'
import { positionsContradictingMetadata, recheckTokenWithFreshMetadata } from '../reads/token-validation.ts'
import { isRequestStillValid, type PendingPartitionRequest } from './fetch-session-handler.ts'
import type { PartitionState } from './partition-state.ts'

const RESPONSE_TIMEOUT_MARGIN_MS = 5_000

export interface ConsistencyTokenWaiterOptions {
  readonly context: ClientContext
  readonly tokenPositions: TokenPositions
  readonly isolation: IsolationLevel
  /** Called if a replica did not confirm that it has the token's records; a retry or the leader may still confirm it. */
  readonly onFailed: (pending: PendingPartitionRequest, error: VltavaError) => void
  /** The consistency token can never be satisfied. `state` is null if the token does not match the topic as a whole. */
  readonly onRejected: (state: PartitionState | null, error: VltavaError) => void
  readonly onProgress: () => void
}

export class ConsistencyTokenWaiter {
  readonly #options: ConsistencyTokenWaiterOptions
  readonly #confirmedPartitions = new WeakSet<PartitionState>()
  #tokenValidationState: 'unknown' | 'pending' | 'valid' = 'unknown'

  constructor(options: ConsistencyTokenWaiterOptions) {
    this.#options = options
  }

  /**
   * Whether the consistency token is known to match the topic's metadata. After a mismatch, the cached metadata may just be stale. So this
   * returns false while fresh metadata is fetched, and then either checks again at the next call, or reports the token to `onRejected`.
   */
  isValidFor(topic: TopicView): boolean {
    if (this.#tokenValidationState === 'unknown') {
      this.#validate(topic).catch((thrown: unknown) => this.#options.onRejected(null, toVltavaError(thrown)))
    }
    return this.#tokenValidationState === 'valid'
  }

  mayFetchPartition(state: PartitionState, { topicId }: TopicView): boolean {
    if (this.#confirmedPartitions.has(state)) return true
    if (this.#options.tokenPositions.forPartition(topicId, state.partition).length > 0) return false
    this.#confirmedPartitions.add(state)
    return true
  }

  /** Sends a read of no records, to which the replica responds once it has the token's records. The partition may be fetched after that. */
  awaitReplicaCatchUp(pending: PendingPartitionRequest, broker: BrokerView, topic: TopicView): void {
    const { context, tokenPositions, isolation } = this.#options
    const { partition } = pending.state
    const times = {
      maxWaitMs: REPLICA_WAIT_MAX_MS,
      timeoutMs: REPLICA_WAIT_MAX_MS + RESPONSE_TIMEOUT_MARGIN_MS,
    }
    readReplica(context, {
      broker,
      topic,
      partition,
      tokenPositions,
      range: { ...EMPTY_READ_RANGE, isolation },
      ...times,
    }).then(
      () => this.#handleResponse(pending, null),
      (thrown: unknown) => this.#handleResponse(pending, toVltavaError(thrown)),
    )
  }

  #handleResponse(pending: PendingPartitionRequest, error: VltavaError | null): void {
    const { onFailed, onRejected, onProgress } = this.#options
    const { state } = pending
    // A rejected consistency token is reported only once, so handle the error even if a seek has invalidated the request.
    const isRejected = error !== null && isTokenError(error)
    if (!isRejected && !isRequestStillValid(pending)) return
    state.fetch.endRequest()
    if (error === null) this.#confirmedPartitions.add(state)
    else if (isRejected) onRejected(state, error)
    else onFailed(pending, error)
    onProgress()
  }

  async #validate(cached: TopicView): Promise<void> {
    const { context, tokenPositions } = this.#options
    const { metadata } = context
    const mismatched = positionsContradictingMetadata(tokenPositions, cached, metadata.view.clusterId!)
    this.#tokenValidationState = mismatched.length === 0 ? 'valid' : 'pending'
    if (this.#tokenValidationState === 'valid') return
    await recheckTokenWithFreshMetadata(new Call(context), { tokenPositions, mismatched, name: cached.name })
    this.#tokenValidationState = 'unknown'
  }
}
