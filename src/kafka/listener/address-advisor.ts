// Warns when a Kafka client is given an advertised address that evidently does not work for it. The client's own error cannot name the
// broker's setting, and the broker never sees the failed connection, so it infers the failure from what the client does next.
//
// A client has arrived once it sends a request that it would not send over its bootstrap connection, since it must then have used the
// advertised address. Two things cause a warning: a client on another machine is given a loopback address, or a client keeps requesting
// metadata without ever arriving (a bootstrap loop).
import type { Clock, Timer } from '../../base/clock.ts'
import { type Log, RateLimitedLog } from '../../base/log.ts'
import { type HostPort, isLoopbackHost } from '../../io/net/server-address.ts'
import { formatKafkaAddress } from '../../model/broker-addresses.ts'
import type { NodeId } from '../../model/ids.ts'
import { KAFKA_OBSERVED_CLIENTS_MAX } from '../../model/limits.ts'
import type { GivenAddresses } from '../serving/call.ts'

/** How long a client behind a port mapping has to arrive at a loopback address. */
const ARRIVAL_WAIT_MS = 10_000
export const BOOTSTRAP_LOOP_REQUESTS = 5
export const BOOTSTRAP_LOOP_WINDOW_MS = 30_000
/** Working clients also send bursts of Metadata requests when they start, but then arrive within this time. */
const BOOTSTRAP_LOOP_WAIT_MS = 2_000
export const REPEAT_WARNING_MS = 600_000

/**
 * Clients send these to any broker, also over the bootstrap connection: Metadata, FindCoordinator, SaslHandshake, ApiVersions,
 * InitProducerId, SaslAuthenticate, DescribeCluster and the two telemetry APIs.
 */
const BOOTSTRAP_API_KEYS: ReadonlySet<number> = new Set([3, 10, 17, 18, 22, 36, 60, 71, 72])

interface ObservedClient {
  /** The client's canonical IP address. */
  readonly ip: string
  /** The canonical address and the port at which the connection arrived. */
  readonly local: HostPort
  readonly listenerName: string | null
}

interface ClientState {
  hasArrived: boolean
  /** The times of the latest Metadata requests for topics with a leader on this broker. */
  requestsAtMs: readonly number[]
  pendingWarning: Timer | null
  quietUntilMs: number
}

type GivenBroker = GivenAddresses['brokers'][number]

/** Whether the request shows that the client has connected to this broker's advertised address. */
export function isArrival(frame: Uint8Array): boolean {
  return frame.length >= 2 && !BOOTSTRAP_API_KEYS.has(frame[0]! * 256 + frame[1]!)
}

export class AddressAdvisor {
  readonly #nodeId: NodeId
  readonly #clock: Clock
  readonly #log: RateLimitedLog
  /** By listener and IP address, least recently seen first. */
  readonly #clients = new Map<string, ClientState>()
  #isStopped = false

  constructor(nodeId: NodeId, environment: { readonly clock: Clock; readonly log: Log }) {
    this.#nodeId = nodeId
    this.#clock = environment.clock
    this.#log = new RateLimitedLog(environment)
  }

  onArrival(client: ObservedClient): void {
    const state = this.#stateOf(client)
    state.hasArrived = true
    state.pendingWarning?.cancel()
  }

  /**
   * Called for each Metadata response. `loopback` is the first broker, starting with this one, whose loopback address a remote client got.
   * - If it is another broker, warn at once. The other cases apply only until the client has arrived or dialed this broker's address.
   * - If it is this broker, warn at once, unless a port mapping may make the address work.
   * - With such a mapping, or in a bootstrap loop, warn if this broker leads a requested topic and the client does not arrive in time.
   */
  onAddressesGiven(client: ObservedClient, { brokers, leadsRequestedTopic }: GivenAddresses): void {
    const own = brokers.find(({ nodeId }) => nodeId === this.#nodeId)
    if (own === undefined || this.#isStopped) return
    const state = this.#stateOf(client)
    const isRemote = !isLoopbackHost(client.ip) && client.ip !== client.local.host
    const loopback = isRemote ? [own, ...brokers].find(({ host }) => isLoopbackHost(host)) : undefined
    const warnOfLoopback = (): void =>
      this.#warn(
        client,
        state,
        loopback!,
        'which is a loopback address, but the client is on another machine',
      )
    // That a client arrives here says nothing about another broker, unless a port mapping serves both.
    if (loopback !== undefined && loopback !== own) warnOfLoopback()
    if (state.hasArrived || isDialedAddress(client, own)) return
    if (loopback === own && !mayBePortMapping(client.ip)) warnOfLoopback()
    else if (!leadsRequestedTopic) return
    else if (loopback === own) this.#unlessItArrives(state, ARRIVAL_WAIT_MS, warnOfLoopback)
    else if (this.#countRequest(state) >= BOOTSTRAP_LOOP_REQUESTS) {
      this.#unlessItArrives(state, BOOTSTRAP_LOOP_WAIT_MS, () =>
        this.#warn(client, state, own, 'but keeps requesting metadata and has not connected there'),
      )
    }
  }

  stop(): void {
    this.#isStopped = true
    for (const { pendingWarning } of this.#clients.values()) pendingWarning?.cancel()
  }

  #countRequest(state: ClientState): number {
    const nowMs = this.#clock.monotonicMs()
    const recent = state.requestsAtMs.filter((atMs) => nowMs - atMs <= BOOTSTRAP_LOOP_WINDOW_MS)
    state.requestsAtMs = [...recent, nowMs].slice(-BOOTSTRAP_LOOP_REQUESTS)
    return state.requestsAtMs.length
  }

  #unlessItArrives(state: ClientState, waitMs: number, warn: () => void): void {
    state.pendingWarning ??= this.#clock.setTimer(waitMs, () => {
      state.pendingWarning = null
      warn()
    })
  }

  #warn(
    { ip, listenerName }: ObservedClient,
    state: ClientState,
    broker: GivenBroker,
    evidence: string,
  ): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < state.quietUntilMs) return
    const address = formatKafkaAddress(broker)
    const setting =
      listenerName === null
        ? 'kafka.advertised.host and kafka.advertised.port'
        : `${listenerName} in kafka.advertised.listeners`
    const reason = `The Kafka client at ${ip} was given ${address} for broker ${broker.nodeId}, ${evidence}. If it cannot connect, set ${setting} on broker ${broker.nodeId} to an address that it reaches, or add a listener for its network to kafka.listeners.`
    if (this.#log.warn('advertised-address-unreachable', { remoteAddress: ip, address, reason }))
      state.quietUntilMs = nowMs + REPEAT_WARNING_MS
  }

  #stateOf({ listenerName, ip }: ObservedClient): ClientState {
    const key = `${listenerName} ${ip}`
    const state = this.#clients.get(key) ?? {
      hasArrived: false,
      requestsAtMs: [],
      pendingWarning: null,
      quietUntilMs: Number.NEGATIVE_INFINITY,
    }
    this.#clients.delete(key)
    this.#clients.set(key, state)
    if (this.#clients.size > KAFKA_OBSERVED_CLIENTS_MAX) {
      const [oldestKey, oldest] = this.#clients.entries().next().value!
      oldest.pendingWarning?.cancel()
      this.#clients.delete(oldestKey)
    }
    return state
  }
}

/** The client has just connected to this very address, so it works. */
function isDialedAddress({ local }: ObservedClient, { host, port }: HostPort): boolean {
  return port === local.port && (host === local.host || (isLoopbackHost(host) && isLoopbackHost(local.host)))
}

/** A client on a Docker host comes from the network's gateway, its first address. Published ports make loopback work for it. */
function mayBePortMapping(ip: string): boolean {
  return /[.:]1$/.test(ip)
}
