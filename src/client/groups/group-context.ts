import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { ConsumerContext } from '../consumer/consumer-context.ts'
import type { ResolvedGroupOptions } from './group-options.ts'

/** What all parts of one GroupConsumer share. */
export interface GroupContext extends ConsumerContext<ResolvedGroupOptions> {
  readonly clock: Clock
  readonly log: Log
  /** Closes the consumer with a fatal error, which is thrown to the application. */
  readonly fail: (error: unknown) => void
}
