// Combines small requests to one broker, and bounds how many are in flight: they share a connection with replication.
import { type Deferred, deferred } from '../../base/async/deferred.ts'
import { queueMicrotask } from '../../base/async/microtask.ts'
import type { NodeId } from '../../model/ids.ts'
import { PEER_REQUEST_ITEMS_MAX, PEER_REQUESTS_IN_FLIGHT_MAX } from '../../model/limits.ts'
import { fromWireError, type WireError, wireError } from '../../protocol/error-schema.ts'

/** Resolves to the error of each item, in their order. */
type SendItems<Item> = (brokerId: NodeId, items: readonly Item[]) => Promise<readonly (WireError | null)[]>

interface PeerQueue<Item> {
  readonly waiting: { readonly item: Item; readonly result: Deferred<void> }[]
  inFlightCount: number
}

export class PeerRequestBatcher<Item> {
  readonly #sendItems: SendItems<Item>
  readonly #queues = new Map<NodeId, PeerQueue<Item>>()

  constructor(sendItems: SendItems<Item>) {
    this.#sendItems = sendItems
  }

  /** Rejects with the error of the item, or of its request. */
  send(brokerId: NodeId, item: Item): Promise<void> {
    const queue = this.#queues.get(brokerId) ?? { waiting: [], inFlightCount: 0 }
    this.#queues.set(brokerId, queue)
    const result = deferred<void>()
    if (queue.waiting.push({ item, result }) === 1) queueMicrotask(() => this.#drain(brokerId, queue))
    return result.promise
  }

  #drain(brokerId: NodeId, queue: PeerQueue<Item>): void {
    while (queue.waiting.length > 0 && queue.inFlightCount < PEER_REQUESTS_IN_FLIGHT_MAX) {
      const sent = queue.waiting.splice(0, PEER_REQUEST_ITEMS_MAX)
      queue.inFlightCount++
      this.#sendItems(
        brokerId,
        sent.map(({ item }) => item),
      )
        .then((errors) => {
          for (const [index, { result }] of sent.entries()) {
            const error = errors[index]
            if (error === null) result.resolve()
            else result.reject(fromWireError(error ?? wireError('PROTOCOL_VIOLATION')))
          }
        })
        .finally(() => {
          queue.inFlightCount--
          this.#drain(brokerId, queue)
        })
        .catch((error: unknown) => {
          for (const { result } of sent) result.reject(error)
        })
    }
  }
}
