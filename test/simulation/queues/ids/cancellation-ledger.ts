// Checks that a cancelled job does not start, or sees its signal abort. It reads the messages at the worker's end of its connections.
import { jobsCancelled, shareFetch } from '../../../../src/formats/protocol/queues.ts'
import { decodeRequestBody, decodeResponseBody } from '../../../../src/formats/protocol/wire/codec.ts'
import { decodeFrame, isResponseKind } from '../../../../src/formats/protocol/wire/frame.ts'
import { HEADER_MAX_BYTES } from '../../../../src/model/limits.ts'
import type { ChannelTap } from '../../../../src/testing/network/simulated-channel.ts'
import { demand } from '../../invariants/violation.ts'

/** The body of the response that ends a window. */
const MSGPACK_NIL = 0xc0

interface ReceivedDelivery {
  isReceived: boolean
  isNotified: boolean
}

export class CancellationLedger {
  readonly #onMark: (name: string) => void
  /** By offset; the topic has one partition. */
  readonly #latest = new Map<number, ReceivedDelivery>()

  constructor(onMark: (name: string) => void) {
    this.#onMark = onMark
  }

  /** For a connection that the worker has just opened. */
  tap(): ChannelTap {
    const deliveries = new Map<string, ReceivedDelivery>()
    const deliveryAt = (lockId: number, offset: number): ReceivedDelivery => {
      const key = `${lockId} ${offset}`
      if (!deliveries.has(key)) deliveries.set(key, { isReceived: false, isNotified: false })
      return deliveries.get(key)!
    }
    const onReceived = (message: Uint8Array): void => {
      const { kind, apiKey, errorCode, body } = decodeFrame(message, HEADER_MAX_BYTES)
      if (apiKey === jobsCancelled.key) {
        const { lockId, firstOffset, lastOffset } = decodeRequestBody(jobsCancelled, body)
        for (let offset = firstOffset; offset <= lastOffset; offset++) {
          const delivery = deliveryAt(lockId, offset)
          delivery.isNotified = true
          if (!delivery.isReceived) this.#onMark('cancellation overtakes its delivery')
        }
      } else if (
        apiKey === shareFetch.key &&
        isResponseKind(kind) &&
        errorCode === 0 &&
        body[0] !== MSGPACK_NIL
      )
        for (const { lockId, acquired } of decodeResponseBody(shareFetch, body).partitions)
          for (const { firstOffset, lastOffset } of acquired)
            for (let offset = firstOffset; offset <= lastOffset; offset++) {
              const delivery = deliveryAt(lockId, offset)
              delivery.isReceived = true
              this.#latest.set(offset, delivery)
            }
    }
    return { onReceived, onSent: () => {}, onClosed: () => {} }
  }

  /** The checks for a handler that starts now. */
  onStart(offset: number): { checkStart(): void; checkEnd(signal: AbortSignal): void } {
    const delivery = this.#latest.get(offset)!
    const check = (isRight: boolean, what: string): void =>
      demand(
        !delivery.isNotified || isRight,
        'AFTER-CANCEL',
        () => `the job at offset ${offset} ${what}, although its worker has received the cancellation`,
      )
    return {
      checkStart: () => check(false, 'starts'),
      checkEnd: (signal) => check(signal.aborted, 'sees no abort'),
    }
  }
}
