import { FETCH_SESSIONS_PER_CONNECTION_MAX } from '../../model/limits.ts'
import { CallAbort } from '../common/abort.ts'
import type { ClientEnvironment, ResolvedClientSettings } from '../common/client-options.ts'
import type { SharedAbortListeners } from '../common/shared-abort-listeners.ts'
import type { AnyBrokerSender } from './any-broker.ts'
import type { ClusterRequests } from './cluster-calls.ts'
import type { MetadataChange } from './cluster-view.ts'
import type { Connections } from './connections.ts'
import type { MetadataCache } from './metadata-cache.ts'

/** State shared by all producers, consumers and admin calls of one client. */
export interface ClientContext {
  readonly environment: ClientEnvironment
  readonly settings: ResolvedClientSettings
  readonly connections: Connections
  readonly anyBroker: AnyBrokerSender
  readonly metadata: MetadataCache
  readonly calls: ClusterRequests
  readonly fetchSessionIds: FetchSessionIds
  readonly abortListeners: SharedAbortListeners
  readonly groupMemberListeners: Map<string, MemberListener>
  /** Notified of leader changes, so that a request to a deposed coordinator does not wait for its timeout. */
  readonly transactionCoordinators: Set<Pick<MemberListener, 'applyMetadataChange'>>
}

/**
 * The context for one call, whose `calls` stop when the signal aborts.
 * @throws VltavaError ABORTED if it already has
 */
export function abortableContext(
  context: ClientContext,
  signal: AbortSignal | null,
  call: string,
): ClientContext {
  if (signal === null) return context
  const abort = new CallAbort(context.abortListeners, signal, call)
  abort.throwIfAborted()
  return { ...context, calls: context.calls.withAbort(abort) }
}

/** Receives the notifications that brokers push to a group member. */
export interface MemberListener {
  applyMetadataChange(change: MetadataChange): void
  heartbeatNow(): void
}

/** Allocates fetch session ids, which must be unique among the consumers that share a connection. */
export class FetchSessionIds {
  readonly #usedIds = new Set<number>()

  /** Returns null if no fetch session id is free; the consumer then fetches without a session. */
  acquire(): number | null {
    for (let id = 1; id <= FETCH_SESSIONS_PER_CONNECTION_MAX; id++) {
      if (this.#usedIds.has(id)) continue
      this.#usedIds.add(id)
      return id
    }
    return null
  }

  release(id: number | null): void {
    if (id !== null) this.#usedIds.delete(id)
  }
}
