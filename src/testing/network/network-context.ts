// What all connections of one simulated network share: the random numbers, the TCP parameters, the counters and the trace, the processes at
// their ends, and the links between the hosts.

import { assert } from '../../base/assert.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { Random } from '../../base/random.ts'
import type { GeneratedCodecs } from '../../formats/protocol/wire/generated-codecs.ts'

export interface NetworkContext {
  readonly random: Random
  readonly codecs: GeneratedCodecs
  readonly counts: NetworkCounts
  readonly links: NetworkLinkTable
  /** Records an event in the simulation's trace. */
  readonly trace: ((event: string) => void) | undefined
  /** Messages appear in the trace with their checksum, so any changed byte changes the trace. */
  readonly crc32c: (bytes: Uint8Array) => number
  /** How many unacknowledged bytes the kernel's socket buffers absorb before `bufferedBytes` grows. */
  readonly socketBufferBytes: number
  readonly retransmitTimeoutMs: { readonly minMs: number; readonly maxMs: number }
  readonly hasKeepalive: boolean
  readonly hasRetransmitBackoff: boolean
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

/** A machine outlives the processes that run on it. */
export interface NetworkMachine {
  readonly name: string
  isPoweredOff: boolean
}

/** A participant in the simulated network: one process, from its start until it terminates. */
export interface NetworkProcess {
  readonly name: string
  /** All network callbacks into the process run from timers of this clock, so pausing the clock pauses the process. */
  readonly clock: Clock
  readonly machine: NetworkMachine
  isAlive: boolean
}

/** The callback is skipped if the process has terminated by then. */
export function setProcessTimer(process: NetworkProcess, delayMs: number, callback: () => void): Timer {
  return process.clock.setTimer(delayMs, () => {
    if (process.isAlive) callback()
  })
}

/** One-way message latency: the minimum plus an exponentially distributed queueing delay. */
export interface Latency {
  readonly minMs: number
  /** At least `minMs`. */
  readonly meanMs: number
}

/** The state of one direction between two hosts. */
export interface NetworkLinkState {
  readonly latency: Latency
  /** The bandwidth per channel; greater than 0. */
  readonly bytesPerMs: number
  /** While blocked, messages are held back as if TCP were retransmitting them, and connection attempts time out. */
  readonly blocked: boolean
  /** Whether connections are refused even though the address has a listener. */
  readonly refuseDials: boolean
}

const DEFAULT_NETWORK_LINK_STATE: NetworkLinkState = {
  latency: { minMs: 0.1, meanMs: 0.5 },
  bytesPerMs: Number.POSITIVE_INFINITY,
  blocked: false,
  refuseDials: false,
}

const LOOPBACK_LATENCY: Latency = { minMs: 0.01, meanMs: 0.05 }

/** One direction between two hosts, with its latency, bandwidth and faults. All connections between those hosts share it. */
export class NetworkLink {
  #state: NetworkLinkState

  constructor(state: NetworkLinkState) {
    this.#state = validateLinkState(state)
  }

  get blocked(): boolean {
    return this.#state.blocked
  }

  get refuseDials(): boolean {
    return this.#state.refuseDials
  }

  get bytesPerMs(): number {
    return this.#state.bytesPerMs
  }

  set(change: Partial<NetworkLinkState>): void {
    this.#state = validateLinkState({ ...this.#state, ...change })
  }

  /** Samples a one-way latency, rounded to microseconds to keep traces readable. */
  randomLatencyMs(random: Random): number {
    const { minMs, meanMs } = this.#state.latency
    const ms = minMs - (meanMs - minMs) * Math.log((random.u32() + 1) / 2 ** 32)
    return Math.round(ms * 1_000) / 1_000
  }
}

/** All directed links, by source and target name. `get` creates them on demand. */
export class NetworkLinkTable {
  readonly #defaults: NetworkLinkState
  readonly #links = new Map<string, Map<string, NetworkLink>>()

  constructor(defaults: Partial<NetworkLinkState> = {}) {
    this.#defaults = validateLinkState({ ...DEFAULT_NETWORK_LINK_STATE, ...defaults })
  }

  get(source: string, target: string): NetworkLink {
    let row = this.#links.get(source)
    if (row === undefined) {
      row = new Map()
      this.#links.set(source, row)
    }
    let link = row.get(target)
    if (link === undefined) {
      link = new NetworkLink(
        source === target ? { ...DEFAULT_NETWORK_LINK_STATE, latency: LOOPBACK_LATENCY } : this.#defaults,
      )
      row.set(target, link)
    }
    return link
  }

  *all(): Iterable<NetworkLink> {
    for (const row of this.#links.values()) yield* row.values()
  }
}

function validateLinkState(state: NetworkLinkState): NetworkLinkState {
  const { minMs, meanMs } = state.latency
  assert(minMs >= 0 && Number.isFinite(minMs), `latency.minMs must be 0 or more, got ${minMs}`)
  assert(meanMs >= minMs && Number.isFinite(meanMs), `latency.meanMs must be at least minMs, got ${meanMs}`)
  assert(state.bytesPerMs > 0, `bytesPerMs must be above 0, got ${state.bytesPerMs}`)
  return state
}
