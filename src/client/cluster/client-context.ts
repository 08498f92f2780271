import type { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import type { AwaitedOffsets } from '../../formats/protocol/groups/await-offsets.ts'
import type { CancelledJobs } from '../../formats/protocol/queues/jobs-cancelled.ts'
import { FETCH_SESSIONS_PER_CONNECTION_MAX } from '../../model/limits.ts'
import type { ClientEnvironment, ResolvedClientSettings } from '../common/client-options.ts'
import type { SharedAbortListeners } from '../common/shared-abort-listeners.ts'
import type { TopicWarnings } from '../common/topic-warnings.ts'
import type { AnyBrokerSender } from './any-broker.ts'
import type { MetadataChange } from './cluster-view.ts'
import type { CommitTimes } from './commit-times.ts'
import type { Connections } from './connections.ts'
import type { LastPositions } from './last-positions.ts'
import type { MetadataCache } from './metadata-cache.ts'

export type ConnectionPool = Pick<
  Connections,
  'dial' | 'connectedTo' | 'isBackingOff' | 'close' | 'longPolls' | 'recoveryCountOf'
>

/** State shared by all producers, consumers and admin calls of one client. */
export interface ClientContext {
  readonly environment: ClientEnvironment
  readonly settings: ResolvedClientSettings
  readonly connections: ConnectionPool
  readonly commitTimes: CommitTimes
  readonly lastPositions: LastPositions
  readonly anyBroker: AnyBrokerSender
  readonly metadata: MetadataCache
  /** For the waits of all calls. It stops when the client closes. */
  readonly backoffSleeper: InterruptibleSleep
  readonly fetchSessionIds: FetchSessionIds
  readonly abortListeners: SharedAbortListeners
  readonly warnings: TopicWarnings
  readonly groupMemberListeners: Map<string, MemberListener>
  /** Notified of leader changes, so that a request to a deposed coordinator does not wait for its timeout. */
  readonly transactionCoordinators: Set<Pick<MemberListener, 'applyMetadataChange'>>
}

/** Receives the notifications that brokers push to a group member. */
export interface MemberListener {
  applyMetadataChange(change: MetadataChange): void
  heartbeatNow(): void
  onOffsetsAwaited(offsets: AwaitedOffsets): void
  onJobsCancelled(jobs: CancelledJobs): void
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
