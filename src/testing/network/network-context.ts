// What all connections of one simulated network share: the random numbers, the TCP parameters, the counters and the trace.
import type { Random } from '../../base/random.ts'
import type { GeneratedCodecs } from '../../formats/protocol/wire/generated-codecs.ts'

export interface NetworkContext {
  readonly random: Random
  readonly codecs: GeneratedCodecs
  readonly counts: NetworkCounts
  readonly trace: NetworkTrace | null
  /** How many unacknowledged bytes the kernel's socket buffers absorb before `bufferedBytes` grows. */
  readonly socketBufferBytes: number
  readonly retransmitTimeoutMs: { readonly minMs: number; readonly maxMs: number }
  readonly hasKeepalive: boolean
  readonly hasRetransmitBackoff: boolean
}

export function randomRetransmitTimeoutMs({ random, retransmitTimeoutMs }: NetworkContext): number {
  const { minMs, maxMs } = retransmitTimeoutMs
  return minMs + random.below(Math.floor(maxMs - minMs) + 1)
}

/** Event counters. They show whether an injected fault had any effect. */
export interface NetworkCounts {
  messagesSent: number
  messagesDelivered: number
  /** Messages that were still in flight when their channel closed. */
  messagesLost: number
  /** Bytes delayed by a network partition, whether or not they were delivered later. */
  bytesHeld: number
  dialsRefused: number
  dialsTimedOut: number
  /** Connections accepted after the client gave up. */
  lateAccepts: number
  /** Connections reset by fault injection. */
  channelsBroken: number
  /** Channels closed because TCP gave up retransmitting. */
  retransmitTimeouts: number
  keepaliveTimeouts: number
  /** Channels reset because one side sent to a peer that no longer existed. */
  halfOpenResets: number
}

export function emptyNetworkCounts(): NetworkCounts {
  return {
    messagesSent: 0,
    messagesDelivered: 0,
    messagesLost: 0,
    bytesHeld: 0,
    dialsRefused: 0,
    dialsTimedOut: 0,
    lateAccepts: 0,
    channelsBroken: 0,
    retransmitTimeouts: 0,
    keepaliveTimeouts: 0,
    halfOpenResets: 0,
  }
}

/** Records network events in the simulation trace. Messages appear with their checksum, so any changed byte changes the trace. */
export class NetworkTrace {
  readonly #onEvent: (event: string) => void
  readonly #crc32c: (bytes: Uint8Array) => number

  constructor(onEvent: (event: string) => void, crc32c: (bytes: Uint8Array) => number) {
    this.#onEvent = onEvent
    this.#crc32c = crc32c
  }

  traceEvent(text: string): void {
    this.#onEvent(text)
  }

  traceMessageSent(route: string, message: { readonly number: number; readonly bytes: Uint8Array }): void {
    const crc = this.#crc32c(message.bytes).toString(16)
    this.#onEvent(`send ${route}.${message.number} len=${message.bytes.length} crc=${crc}`)
  }
}
