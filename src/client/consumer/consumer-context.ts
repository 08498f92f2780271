import type { ChangeNotifier } from '../../base/async/waiting.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { TokenPositions } from '../reads/token-positions.ts'
import type { FetchOptions } from './consumer-options.ts'

/** What the parts of one Consumer or GroupConsumer share. */
export interface ConsumerContext<Options extends FetchOptions = FetchOptions> {
  readonly client: ClientContext
  readonly options: Options
  /** Notified whenever the consumer's state changes. Each part that waits for a condition checks it again then. */
  readonly changeNotifier: ChangeNotifier
  /** Ends the consumer with a fatal error, which is thrown to the application. */
  readonly fail: (error: VltavaError) => void
  /** The option `keys`, encoded: brokers return only the records with these keys. */
  readonly keys?: readonly Uint8Array[] | undefined
  /** The read-your-writes state of the session that created the consumer; advanced by each delivery. */
  readonly sessionPositions: TokenPositions | null
  /** The log positions of the session and of the option `after`. A replica must have reached them before the consumer reads from it. */
  readonly tokenPositions: TokenPositions
  /** Whether a rebalance can add partitions at any time; a pending long poll must then not delay their first fetch. */
  readonly hasDynamicAssignment: boolean
  /** Whether the consumer is known to have been a member of its group at some time after this monotonic time. True without a group. */
  readonly confirmMembership: (sinceMs: number) => boolean
}
