// Under transaction version 1, all transactions of a producer have the same epoch. An EndTxn that the network delayed would
// therefore end whichever transaction is open when it arrives (TX-04). No field reveals that, but the connection does: a client that
// gives up on a request opens a new connection, and never uses the old one again.
import type { Clock } from '../../base/clock.ts'
import { KAFKA_TRACKED_PRODUCER_EPOCHS_MAX } from '../../model/limits.ts'
import type { ProducerIdAndEpoch } from '../../model/transactions.ts'
import type { KafkaClientConnection } from '../serving/call.ts'

type Connection = Pick<KafkaClientConnection, 'openedAtMs'>

interface EpochActivity {
  readonly newestConnectionOpenedAtMs: number
  /** True until the epoch's first EndTxn, so none can be late. Flink runs one transaction per epoch, and may commit over any connection. */
  readonly isFirstTransaction: boolean
}

export class LateEndDetector {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** By producer id and epoch, most recently used last. */
  readonly #epochs = new Map<string, EpochActivity>()
  readonly #lastUsedAtMs = new WeakMap<Connection, number>()

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /**
   * Notes a producer's request. Only those that the coordinator accepted count, so that no client can make another's connection look old.
   */
  onAccepted(request: 'init' | 'add' | 'end', producer: ProducerIdAndEpoch, connection: Connection): void {
    const key = epochKey(producer)
    const known = this.#epochs.get(key)
    this.#lastUsedAtMs.set(connection, this.#clock.monotonicMs())
    this.#epochs.delete(key)
    this.#epochs.set(key, {
      newestConnectionOpenedAtMs: Math.max(
        connection.openedAtMs,
        known?.newestConnectionOpenedAtMs ?? -Infinity,
      ),
      isFirstTransaction: request !== 'end' && (known?.isFirstTransaction ?? request === 'init'),
    })
    if (this.#epochs.size > KAFKA_TRACKED_PRODUCER_EPOCHS_MAX)
      this.#epochs.delete(this.#epochs.keys().next().value!)
  }

  /**
   * Whether an EndTxn on this connection must be ignored, because its producer has moved to a newer one. A connection that was used after
   * the newer one opened is not abandoned: its client has several.
   */
  isLate(producer: ProducerIdAndEpoch, connection: Connection): boolean {
    const known = this.#epochs.get(epochKey(producer))
    if (known === undefined || known.isFirstTransaction) return false
    return (this.#lastUsedAtMs.get(connection) ?? connection.openedAtMs) < known.newestConnectionOpenedAtMs
  }
}

function epochKey({ producerId, producerEpoch }: ProducerIdAndEpoch): string {
  return `${producerId}/${producerEpoch}`
}
