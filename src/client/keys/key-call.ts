// The contract between `KeyDispatcher`, which queues, batches and retries the calls by key, and the two APIs that it sends them with:
// `AppendApi` and `GetApi`. A call is one append or one `get`. Its error is `definite` if it is known to have had no effect.
import { groupBy } from '../../base/collections.ts'
import type { Connection } from '../../io/net/connection.ts'
import { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import type { BrokerView, TopicView } from '../cluster/cluster-view.ts'

export interface CallLimits {
  /** The method's name, for messages. */
  readonly method: string
  /** On the monotonic clock. Infinity for a plain send, which has its producer's timeouts. */
  readonly deadlineMs: number
  readonly signal: AbortSignal | null
}

export interface KeyCall {
  readonly topic: string
  readonly limits: CallLimits
  /** Calls of a topic with the same value are sent in order, and in one request at a time. null: in any order. */
  readonly orderKey: string | null
  readonly sizeBytes: number
  /** Erasures keep their order with appends, but need requests of their own. */
  readonly isErasure?: true
}

export interface Target {
  readonly topic: TopicView
  readonly partition: PartitionIndex
  /** null while the partition has no leader. */
  readonly broker: BrokerView | null
}

/** One call in a request. If neither method is called, the call is sent again without a backoff. */
export interface SentCall<Call, Result> {
  readonly call: Call
  readonly target: Target
  /** Whether an earlier attempt had an unknown outcome. */
  readonly mayBeStored: boolean
  succeed(result: Result): void
  /** @param effect `none`: this attempt had no effect. `never`: no earlier attempt had one either. `unknown`: it may have had one. */
  fail(error: VltavaError, effect: 'none' | 'never' | 'unknown'): void
}

/**
 * What `route` returns for a call that the cached metadata does not allow, because that metadata may be outdated. The function fetches the
 * latest metadata, and rejects if that does not allow the call either. Otherwise the call is routed again.
 */
export type MetadataCheck = () => Promise<unknown>

export interface KeyApi<Call extends KeyCall, Result> {
  readonly api: { readonly key: number; readonly effect: string }
  /** While a request with this many calls is in flight, further calls wait briefly, so that they share a request. */
  readonly lingerCallsMin?: number
  /**
   * An error ends the call.
   * @param mayBeStored whether an earlier attempt had an unknown outcome
   */
  route(call: Call, topic: TopicView, mayBeStored: boolean): Target | MetadataCheck
  /** Resolves to a function that reports the outcomes. It is not called if the request was given up. */
  send(
    connection: Connection,
    calls: readonly SentCall<Call, Result>[],
    remainingMs: number,
  ): Promise<() => void>
  /** Decides what follows a failed attempt. Default: a backoff if the error is retriable. */
  afterFailure?(call: Call, error: VltavaError, target: Target): 'fail' | 'back-off' | 'repeat'
}

/** Groups the calls of a request by partition, in their order. */
export function byPartition<Sent extends { readonly target: Target }>(calls: readonly Sent[]): Sent[][] {
  return [...groupBy(calls, ({ target }) => target.topic.partitions[target.partition]).values()]
}

/** A copy with another message or `definite`, which keeps what a failed condition has found. */
export function restated(error: VltavaError, detail: string, definite: boolean): VltavaError {
  const { code, retriable, cause, currentVersion, endOffset } = error
  return Object.assign(
    new VltavaError(code, detail, { definite, retriable, cause }),
    currentVersion !== undefined && { currentVersion },
    endOffset !== undefined && { endOffset },
  )
}

/** Sets `definite` to what the attempts of the call have shown, which overrides the default of the error's code. */
export function withDefinite(error: VltavaError, definite: boolean): VltavaError {
  if (definite) return error.definite ? error : restated(error, error.message, true)
  const detail = `${error.message} The outcome is unknown: an attempt was not confirmed, and may be stored.`
  return restated(error, detail, false)
}

export function mismatchedResponseError(api: string): VltavaError {
  const detail = `The response to ${api} does not match its request.`
  return new VltavaError('PROTOCOL_VIOLATION', detail, { definite: false })
}
