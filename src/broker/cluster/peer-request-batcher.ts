// Combines small requests to the same broker into one, and limits how many requests are in flight. They share a connection with
// replication, which a flood of them would delay.
import { type Deferred, deferred } from '../../base/async/deferred.ts'
import { queueMicrotask } from '../../base/async/microtask.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { PEER_REQUEST_ITEMS_MAX, PEER_REQUESTS_IN_FLIGHT_MAX } from '../../model/limits.ts'

export interface PeerRequestBatcherOptions<Item, Result, Peer> {
  /** Resolves to the result of each item, in their order. */
  readonly send: (peer: Peer, items: readonly Item[]) => Promise<readonly Result[]>
  /** The most requests in flight to each peer. Default: PEER_REQUESTS_IN_FLIGHT_MAX. */
  readonly inFlightMax?: number
  /** The most items in one request. Default: PEER_REQUEST_ITEMS_MAX. */
  readonly itemsMax?: number
  /** Limits the bytes of a request, for items of very different sizes. A request still has at least one item. */
  readonly sizeLimit?: { readonly sizeOf: (item: Item) => number; readonly maxBytes: number }
}

interface PeerQueue<Item, Result> {
  readonly waiting: { readonly item: Item; readonly result: Deferred<Result> }[]
  inFlightCount: number
}

export class PeerRequestBatcher<Item, Result, Peer = NodeId> {
  readonly #options: PeerRequestBatcherOptions<Item, Result, Peer>
  readonly #queues = new Map<Peer, PeerQueue<Item, Result>>()

  constructor(options: PeerRequestBatcherOptions<Item, Result, Peer>) {
    this.#options = options
  }

  /** Rejects if the item's request fails as a whole. */
  send(peer: Peer, item: Item): Promise<Result> {
    const queue = this.#queues.get(peer) ?? { waiting: [], inFlightCount: 0 }
    this.#queues.set(peer, queue)
    const result = deferred<Result>()
    if (queue.waiting.push({ item, result }) === 1) queueMicrotask(() => this.#drain(peer, queue))
    return result.promise
  }

  #countToSend({ waiting }: PeerQueue<Item, Result>): number {
    const { itemsMax = PEER_REQUEST_ITEMS_MAX, sizeLimit } = this.#options
    const countMax = Math.min(waiting.length, itemsMax)
    if (sizeLimit === undefined) return countMax
    const { sizeOf, maxBytes } = sizeLimit
    let sizeBytes = 0
    for (let count = 0; count < countMax; count++) {
      sizeBytes += sizeOf(waiting[count]!.item)
      if (sizeBytes > maxBytes) return Math.max(count, 1)
    }
    return countMax
  }

  #drain(peer: Peer, queue: PeerQueue<Item, Result>): void {
    const { send, inFlightMax = PEER_REQUESTS_IN_FLIGHT_MAX } = this.#options
    while (queue.waiting.length > 0 && queue.inFlightCount < inFlightMax) {
      const sent = queue.waiting.splice(0, this.#countToSend(queue))
      queue.inFlightCount++
      send(
        peer,
        sent.map(({ item }) => item),
      )
        .then((results) => {
          if (results.length < sent.length) throw new VltavaError('PROTOCOL_VIOLATION')
          for (const [index, { result }] of sent.entries()) result.resolve(results[index]!)
        })
        .finally(() => {
          queue.inFlightCount--
          this.#drain(peer, queue)
        })
        .catch((error: unknown) => {
          for (const { result } of sent) result.reject(error)
        })
    }
  }
}
