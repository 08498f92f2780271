// Obtains the producer id and allocates its epochs. Each partition's run of sequence numbers gets its own epoch, so no two
// batches ever have the same id, epoch and sequence number, even if the producer drops a topic and later uses it again.

import { initProducerId } from '../../formats/protocol/produce.ts'
import { PRODUCER_EPOCH_MAX } from '../../formats/record/batch-sequence.ts'
import type { Connection } from '../../io/net/connection.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import type { ClientEnvironment } from '../common/client-options.ts'
import type { ProducerIdAndEpoch } from './partition-sequence.ts'
import type { ResolvedProducerOptions } from './producer-options.ts'

/** The fraction of producer.id.expiration.ms that the client relies on. The rest is a margin for requests in transit. */
const USABLE_ID_LIFETIME_FRACTION = 0.5

/** Called when an init-producer-id request completes; `error` is null if the producer can continue. */
type OnInitProducerIdDone = (broker: BrokerView, error: VltavaError | null) => void

export class ProducerIds {
  readonly #environment: ClientEnvironment
  readonly #options: ResolvedProducerOptions
  readonly #onRequestDone: OnInitProducerIdDone
  /** Connections with an init-producer-id request in flight. Each leader is asked, so a hung broker blocks no other. */
  readonly #connectionsAwaitingId = new Set<Connection>()
  /** The producer id with its next unused epoch; null until an id is obtained. */
  #nextIdAndEpoch: ProducerIdAndEpoch | null = null
  #idReceivedAtMs = 0
  #hasRequestedId = false

  constructor(
    environment: ClientEnvironment,
    options: ResolvedProducerOptions,
    onRequestDone: OnInitProducerIdDone,
  ) {
    this.#environment = environment
    this.#options = options
    this.#onRequestDone = onRequestDone
  }

  /** Allocates an unused producer epoch. Without a valid producer id, it requests one from the broker and returns null. */
  nextEpoch(broker: BrokerView, connection: Connection): ProducerIdAndEpoch | null {
    const idAndEpoch = this.#unexpiredIdAndEpoch
    if (idAndEpoch === null) {
      this.#requestProducerId(broker, connection)
      return null
    }
    const { producerEpoch } = idAndEpoch
    this.#nextIdAndEpoch =
      producerEpoch === PRODUCER_EPOCH_MAX ? null : { ...idAndEpoch, producerEpoch: producerEpoch + 1 }
    return idAndEpoch
  }

  get needsFirstId(): boolean {
    return this.#options.idempotence && !this.#hasRequestedId
  }

  /** Requests the id before it is needed. If that fails or hangs, `nextEpoch` asks the leader. */
  requestFirstId(broker: BrokerView, connection: Connection): void {
    if (this.needsFirstId) this.#requestProducerId(broker, connection)
  }

  /** Forgets the producer id, so that the next call of `nextEpoch` requests a new one. */
  discard(): void {
    this.#nextIdAndEpoch = null
  }

  get #unexpiredIdAndEpoch(): ProducerIdAndEpoch | null {
    const ageMs = this.#environment.clock.monotonicMs() - this.#idReceivedAtMs
    return this.#nextIdAndEpoch !== null && ageMs < this.#nextIdAndEpoch.validForMs
      ? this.#nextIdAndEpoch
      : null
  }

  #requestProducerId(broker: BrokerView, connection: Connection): void {
    if (this.#connectionsAwaitingId.has(connection)) return
    this.#connectionsAwaitingId.add(connection)
    this.#hasRequestedId = true
    const { requestTimeoutMs, deliveryTimeoutMs } = this.#options
    connection.request(initProducerId, {}, { timeoutMs: Math.min(requestTimeoutMs, deliveryTimeoutMs) }).then(
      ({ body: { producerId, expirationMs } }) => {
        this.#connectionsAwaitingId.delete(connection)
        // Several leaders may have been asked, so keep the first id while it is valid. A failed batch that is still on its way is refused
        // only by a newer epoch of the same id, and not by another id.
        if (this.#unexpiredIdAndEpoch === null) {
          this.#nextIdAndEpoch = {
            producerId,
            producerEpoch: 0,
            validForMs: expirationMs * USABLE_ID_LIFETIME_FRACTION,
          }
          this.#idReceivedAtMs = this.#environment.clock.monotonicMs()
        }
        this.#onRequestDone(broker, null)
      },
      (thrown: unknown) => {
        this.#connectionsAwaitingId.delete(connection)
        this.#onRequestDone(broker, toVltavaError(thrown))
      },
    )
  }
}
