import type { VltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { RetryState } from '../cluster/retry.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import type { ChangeNotifier } from '../consumer/change-notifier.ts'
import type { ConfirmMembership } from '../consumer/partition-error-handler.ts'
import type { ResolvedGroupOptions } from './group-options.ts'

/** What all parts of one GroupConsumer share. */
export interface GroupContext extends Pick<ClientEnvironment, 'clock' | 'log' | 'cpu'> {
  readonly client: ClientContext
  readonly options: ResolvedGroupOptions
  /** Notified whenever the consumer's state changes. Each part that waits for a condition checks it again then. */
  readonly changeNotifier: ChangeNotifier
  /** Closes the consumer with a fatal error, which is thrown to the application. */
  readonly fail: (error: unknown) => void
  /** Whether the group has confirmed this member since a given time. Always true for a consumer without a group. */
  readonly confirmMembership: ConfirmMembership
}

export type { RetryState }

export function nextRetryState(before: RetryState | null, error: VltavaError, nowMs: number): RetryState {
  return { error, firstFailureAtMs: before?.firstFailureAtMs ?? nowMs, failures: (before?.failures ?? 0) + 1 }
}
