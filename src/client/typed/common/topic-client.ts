// What all typed topics of one client share. The sends, calls by key, jobs and workers of a topic each get it whole.

import { settledWithin } from '../../../base/async/waiting.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Call } from '../../cluster/call.ts'
import type { Consumer } from '../../consumer/consumer.ts'
import type { ConsumerOptions } from '../../consumer/consumer-options.ts'
import type { DeadLetterHost } from '../../dead-letters/letter-scan.ts'
import type { GroupWaits } from '../../group-wait/group-waits.ts'
import type { GroupConsumer } from '../../groups/group-consumer.ts'
import type { ResolvedGroupOptions } from '../../groups/group-options.ts'
import type { KeyClient } from '../../keys/key-client.ts'
import type { Producer } from '../../producer/producer.ts'
import type { LastAttemptGate } from '../../queues/last-attempt-gate.ts'
import type { QueueConsumer } from '../../queues/queue-consumer.ts'
import type { Tracing } from './tracing.ts'

export interface TopicClient extends DeadLetterHost {
  readonly tracing: Tracing
  readonly keys: KeyClient
  readonly groupWaits: GroupWaits
  readonly jobCalls: JobCallLanes
  /** The number of waits for jobs in progress, and how many of them keep a fetch open for their result. */
  readonly jobWaits: { count: number; followingCount: number }
  /** Lets the client's workers take turns to run a job alone if it may have crashed its previous worker, and has one attempt left. */
  readonly lastAttemptGate: LastAttemptGate
  /** Creates the producer on first use. Throws CLOSED. */
  readonly sharedProducer: () => Producer
  readonly createConsumer: (options: ConsumerOptions) => Consumer
  readonly createGroupConsumer: (options: ResolvedGroupOptions, onClosed: () => void) => GroupConsumer
  /** Creates the consumer unless the client is closing, and closes it with the client. */
  readonly addQueueConsumer: (create: () => QueueConsumer) => QueueConsumer
}

const LANES = 16
/** After this long, a call no longer holds up its lane: its partition may be the only one that is unavailable. */
const HOLD_MAX_MS = 1_000

/**
 * Limits how many calls on single jobs, such as `status()` and `cancel()`, a client has in flight. A broker serves only a few at once, and
 * the retries of thousands would take all of its time. The calls are dealt out to a fixed number of lanes, and wait for the previous call
 * of their lane.
 */
export class JobCallLanes {
  readonly #tails: Promise<unknown>[] = []
  #callCount = 0

  async run<T>(call: Call, task: () => Promise<T>): Promise<T> {
    const { clock } = call.context.environment
    const lane = this.#callCount++ % LANES
    const previous = this.#tails[lane] ?? Promise.resolve()
    const result = call.abort
      .step(() => settledWithin(clock, [previous], call.remainingMs))
      .then(() => {
        if (!call.isExpired) return task()
        const detail =
          "The call timed out behind the client's other calls on jobs. Make fewer at once, or raise the timeout."
        throw new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
      })
    this.#tails[lane] = previous.then(() => settledWithin(clock, [result], HOLD_MAX_MS))
    return await result
  }
}
