// Combines small requests to one broker, and bounds how many are in flight: they share a connection with replication.
import { type Deferred, deferred } from '../../base/async/deferred.ts'
import { queueMicrotask } from '../../base/async/microtask.ts'
import type { NodeId } from '../../model/ids.ts'
import { PEER_REQUEST_ITEMS_MAX, PEER_REQUESTS_IN_FLIGHT_MAX } from '../../model/limits.ts'
import { fromWireError, type WireError, wireError } from '../../protocol/error-schema.ts'

/** Resolves to the error of each item, in their order. */
type SendItems<Item> = (brokerId: NodeId, items: readonly Item[]) => Promise<readonly (WireError | null)[]>

/** For items of very different sizes. A request has at least one item. */
interface SizeLimit<Item> {
  readonly sizeOf: (item: Item) => number
  readonly maxBytes: number
}

interface PeerQueue<Item> {
  readonly waiting: { readonly item: Item; readonly result: Deferred<void> }[]
  inFlightCount: number
}

export class PeerRequestBatcher<Item> {
  readonly #sendItems: SendItems<Item>
  readonly #sizeLimit: SizeLimit<Item> | null
  readonly #queues = new Map<NodeId, PeerQueue<Item>>()

  constructor(sendItems: SendItems<Item>, sizeLimit: SizeLimit<Item> | null = null) {
    this.#sizeLimit = sizeLimit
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

  #countToSend({ waiting }: PeerQueue<Item>): number {
    const countMax = Math.min(waiting.length, PEER_REQUEST_ITEMS_MAX)
    if (this.#sizeLimit === null) return countMax
    const { sizeOf, maxBytes } = this.#sizeLimit
    let sizeBytes = 0
    for (let count = 0; count < countMax; count++) {
      sizeBytes += sizeOf(waiting[count]!.item)
      if (sizeBytes > maxBytes) return Math.max(count, 1)
    }
    return countMax
  }

  #drain(brokerId: NodeId, queue: PeerQueue<Item>): void {
    while (queue.waiting.length > 0 && queue.inFlightCount < PEER_REQUESTS_IN_FLIGHT_MAX) {
      const sent = queue.waiting.splice(0, this.#countToSend(queue))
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
