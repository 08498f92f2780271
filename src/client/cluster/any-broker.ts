// Sends requests that any broker can handle: metadata requests, and those that brokers forward to the controller.
//
// An address is silent if it neither responds nor refuses, as in a lost region. Three mechanisms deal with that, each with its own case:
// - A silent address is tried last. Dialing others in parallel would not help, because an open connection can be silent too, and a
//   request that changes something must not go to two brokers at once.
// - A silent address is probed while the client uses a last resort, such as a standby. Otherwise the client would never return to it.
// - A new client dials the other bootstrap addresses while the first is silent, because it knows nothing yet by which to rank them.
//
// A *standby* is a node, usually in another region, that copies the whole cluster but leads nothing.

import type { Clock } from '../../base/clock.ts'
import type { Random } from '../../base/random.ts'
import { clusterMetadata } from '../../formats/protocol/cluster-metadata.ts'
import type { Connection, RequestChannel } from '../../io/net/connection.ts'
import { tlsFailureCause } from '../../io/net/tls.ts'
import { toSecureUrl } from '../../io/net/transport.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { CallAbort } from '../common/abort.ts'
import { stripPeriod } from '../common/options.ts'
import type { ClusterView, MetadataResponse } from './cluster-view.ts'
import { isAuthenticationError, retryAction } from './retry.ts'

const NO_RESPONSE: ReadonlySet<string> = new Set(['REQUEST_TIMED_OUT', 'CONNECTION_LOST'])
/** A quicker failure, such as a refused connection, costs too little to change the order. */
const SILENCE_MIN_MS = 1_000

export interface BrokerAddress {
  readonly url: string
  /** The broker expected at the URL; null for a bootstrap server, which may be any broker. */
  readonly brokerId: NodeId | null
  readonly fenced?: boolean
  /** The named listener that the metadata came from. `isMissing` means that the broker has no listener of that name. */
  readonly listener?: { readonly name: string; readonly isMissing: boolean } | null
}

export type BrokerRequest<T, C = Connection> = (connection: C, timeoutMs: number) => Promise<T>

export interface MetadataOptions {
  /**
   * Lets a broker that is cut off from the controller respond, for a caller that marks stale results. Otherwise it sends the client
   * elsewhere.
   */
  readonly allowsStale: true
}

interface ConnectionPool<C> {
  dial(address: BrokerAddress): Promise<C>
  connectedTo(address: BrokerAddress): C | null
  isBackingOff(address: BrokerAddress): boolean
}

export interface AnyBrokerOptions<C> {
  readonly clock: Clock
  readonly random: Random
  readonly connections: ConnectionPool<C>
  readonly view: ClusterView
  readonly bootstrapUrls: readonly string[]
}

interface AnyBrokerRequest<T, C> {
  readonly request: BrokerRequest<T, C>
  /** Timeout per broker, so that one unresponsive broker does not use up the whole deadline. */
  readonly attemptTimeoutMs: number
  /** The overall deadline, on the monotonic clock. */
  readonly deadlineMs: number
  /**
   * Brokers to try last because their metadata may be stale, such as a deposed leader. If any are given, already connected
   * brokers are not preferred, since they may be stale too.
   */
  readonly tryLast?: ReadonlySet<NodeId>
  readonly abort?: CallAbort
}

interface SilentBroker<C> {
  readonly address: BrokerAddress
  /** The connection that gave no response. A newer connection shows that the broker is back. */
  readonly connection: C | null
  probe?: Promise<unknown>
}

export class AnyBrokerSender<C extends RequestChannel = Connection> {
  readonly #options: AnyBrokerOptions<C>
  /**
   * The addresses whose last attempt waited in vain. They are tried last, because otherwise the timeouts of a lost region could use up
   * every deadline before a surviving node is tried. In a cluster without standbys, the address of an unfenced broker does not stay here.
   */
  readonly #silent = new Map<string, SilentBroker<C>>()

  constructor(options: AnyBrokerOptions<C>) {
    this.#options = options
  }

  get bootstrapServers(): readonly BrokerAddress[] {
    return this.#options.bootstrapUrls.map((url) => ({ url, brokerId: null }))
  }

  /**
   * Tries brokers until one succeeds or returns a non-retriable error. `#brokersInTryOrder` has the order, which begins with open
   * connections and ends with standbys and silent addresses. A standby is beyond a link that may stall, so it is skipped once another
   * broker has responded with anything but BROKER_FENCED.
   * @throws VltavaError the last broker's error. If none was reached: BOOTSTRAP_UNREACHABLE, or CONNECTION_FAILED once the
   * cluster is known, listing each address and its error. UNSUPPORTED_VERSION from a handshake takes the place of the first, and of the
   * second if every address gave it.
   */
  async send<T>(args: AnyBrokerRequest<T, C>): Promise<T> {
    const { clock, connections, view } = this.#options
    const step = <R>(start: () => Promise<R>): Promise<R> => args.abort?.step(start) ?? start()
    const failures = new Map<string, VltavaError>()
    let brokerError: VltavaError | null = null
    let hasOrdinaryResponse = false
    const tryLast = args.tryLast ?? new Set()
    const untried = this.#brokersInTryOrder(tryLast)
    while (untried.length > 0) {
      const address = this.#takeNext(untried)
      const isStandby = this.#isStandby(address)
      if (isStandby && hasOrdinaryResponse) continue
      const remainingMs = args.deadlineMs - clock.monotonicMs()
      if (remainingMs <= 0) break
      let isConnected = false
      try {
        const connection = await step(() => this.#dial(address, untried))
        isConnected = true
        const timeoutMs = Math.min(args.attemptTimeoutMs, args.deadlineMs - clock.monotonicMs())
        const result = await step(() => args.request(connection, Math.max(1, Math.ceil(timeoutMs))))
        this.#silent.delete(address.url)
        if (isStandby || tryLast.has(address.brokerId!)) this.#probeSilent(args.attemptTimeoutMs)
        return result
      } catch (thrown) {
        const error = toVltavaError(thrown)
        if (error.code === 'ABORTED') throw error
        // A connection error, such as a wrong cluster at this address, says nothing about the other addresses.
        const isFromBroker = isConnected || error.code === 'CLOSED' || isAuthenticationError(error)
        if (isFromBroker && retryAction(error) === 'fail') throw error
        if (isFromBroker) brokerError = error
        failures.set(address.url, error)
        if (isStandby) continue
        // BROKER_FENCED does not count as a response: with it, a broker that is cut off or starting sends its clients to any other. An
        // attempt without a response marks the address as silent if it has taken at least SILENCE_MIN_MS, or all the time that was left.
        if (isConnected && !NO_RESPONSE.has(error.code))
          hasOrdinaryResponse ||= error.code !== 'BROKER_FENCED'
        else if (args.deadlineMs - clock.monotonicMs() <= Math.max(0, remainingMs - SILENCE_MIN_MS))
          this.#silent.set(address.url, { address, connection: connections.connectedTo(address) })
      }
    }
    throw finalError(failures, brokerError, view.clusterId === null)
  }

  /** Removes and returns the next address. A new client prefers one that `#dial` has connected meanwhile. */
  #takeNext(untried: BrokerAddress[]): BrokerAddress {
    const { connections, view } = this.#options
    const open = view.clusterId === null ? untried.findIndex((one) => connections.connectedTo(one)) : 0
    return untried.splice(Math.max(0, open), 1)[0]!
  }

  /** A new client that meets a silent address dials the others meanwhile, since it has no time to wait for each in turn. */
  #dial(address: BrokerAddress, others: readonly BrokerAddress[]): Promise<C> {
    const { clock, connections, view } = this.#options
    const dialing = connections.dial(address)
    if (view.clusterId !== null || others.length < 2) return dialing
    const timer = clock.setTimer(SILENCE_MIN_MS, () => {
      for (const other of others) connections.dial(other).catch(() => {})
    })
    return dialing.finally(() => timer.cancel())
  }

  /** The brokers to try, in order; those of equal priority are shuffled to spread the load. */
  #brokersInTryOrder(tryLast: ReadonlySet<NodeId>): BrokerAddress[] {
    const { connections, view } = this.#options
    // A fenced standby is still tried, because an operator may have recovered the cluster on it since.
    const known: readonly BrokerAddress[] = view
      .brokers()
      .filter(({ fenced, isStandby }) => !fenced || isStandby)
    if (view.standbys.length === 0) for (const { url } of known) this.#silent.delete(url)
    const bootstrap = this.bootstrapServers
    const tryLastUrls = new Set([...tryLast].map((brokerId) => view.broker(brokerId)?.url))
    // Lower ranks go first: 0 connected, 1 not connected, 2 in `tryLast`, 3 in reconnect backoff, 4 a standby, 5 silent.
    const rank = (address: BrokerAddress): number => {
      if (this.#isStandby(address)) return 4
      const connection = connections.connectedTo(address)
      const isOpen = connection !== null
      const silent = this.#silent.get(address.url)
      if (silent !== undefined && (!isOpen || connection === silent.connection)) return 5
      if (!isOpen && connections.isBackingOff(address)) return 3
      if (tryLastUrls.has(address.url)) return 2
      return isOpen || tryLastUrls.size > 0 ? 0 : 1
    }
    const candidates = [...this.#shuffled(known), ...this.#shuffled(bootstrap)]
    // The sort is stable: at equal priority, brokers known from metadata stay before bootstrap servers. An address that is both
    // counts as a known broker.
    const byUrl = new Map(candidates.toReversed().map((address) => [address.url, address]))
    return candidates
      .filter((address) => byUrl.get(address.url) === address)
      .toSorted((a, b) => rank(a) - rank(b))
  }

  /** A bootstrap address may differ from the advertised one, so the open connections are compared too. Two nulls must not match. */
  #isStandby(address: BrokerAddress): boolean {
    const { connections, view } = this.#options
    return view.standbys.some(
      (standby) =>
        standby.url === address.url ||
        connections.connectedTo(standby) === (connections.connectedTo(address) ?? undefined),
    )
  }

  /**
   * Sends each silent address a metadata request in the background, and clears its silence if it responds. Otherwise a client would stay
   * with a standby, or with a stale broker, after the other brokers have returned.
   */
  #probeSilent(timeoutMs: number): void {
    for (const [url, silent] of this.#silent)
      silent.probe ??= this.#options.connections
        .dial(silent.address)
        .then((connection) => connection.request(clusterMetadata, { topics: [] }, { timeoutMs }))
        .then(
          () => this.#silent.delete(url),
          () => delete silent.probe,
        )
  }

  #shuffled(addresses: readonly BrokerAddress[]): readonly BrokerAddress[] {
    const shuffled = [...addresses]
    for (let i = shuffled.length - 1; i > 0; i--) {
      const j = this.#options.random.below(i + 1)
      const swapped = shuffled[i]!
      shuffled[i] = shuffled[j]!
      shuffled[j] = swapped
    }
    return shuffled
  }
}

/**
 * The error to throw when no address has succeeded. In order of precedence: a broker's own error, a version that is too old, BROKER_FENCED,
 * a failure of TLS at every bootstrap server, and a list of all failures.
 * @param failures the error of each address that was tried
 * @param brokerError the last of them that came from a broker
 */
function finalError(
  failures: ReadonlyMap<string, VltavaError>,
  brokerError: VltavaError | null,
  isBootstrap: boolean,
): VltavaError {
  // A broker that is starting may wait for ever, if the others are too old to talk to it. So their refusal is the better cause.
  if (brokerError !== null && brokerError.code !== 'BROKER_FENCED') return brokerError
  const errors = [...failures.values()]
  const tooOld = errors.filter(({ code }) => code === 'UNSUPPORTED_VERSION')
  // A client that has worked with the cluster outlasts an outage of its brokers, even if one address leads to a broker that is too old.
  if (tooOld.length > 0 && (isBootstrap || tooOld.length === errors.length)) return tooOld[0]!
  if (brokerError !== null) return brokerError
  if (isBootstrap && errors.length > 0 && errors.every(tlsFailureCause)) {
    const reasons = errors.map(({ message }) => message).join(' ')
    return new VltavaError('BOOTSTRAP_UNREACHABLE', `No connection to ${reasons}`, {
      cause: errors[0]!.cause,
    })
  }
  const failureList = [...failures].map(([url, { message }]) => `${url} (${stripPeriod(message)})`).join('; ')
  const tried = failureList === '' ? 'the time was up before any could be tried' : failureList
  const message = isBootstrap
    ? `None of the bootstrap servers answered: ${tried}. Check the addresses, and that the brokers run.`
    : `None of the brokers answered: ${tried}.`
  return new VltavaError(isBootstrap ? 'BOOTSTRAP_UNREACHABLE' : 'CONNECTION_FAILED', message)
}

/**
 * Builds a metadata request for these topics (null: all). A response older than what this client has already seen counts as a
 * failure, so that the next broker is tried and metadata never goes back in time.
 */
export function metadataRequest(
  view: ClusterView,
  topics: readonly string[] | null,
  options?: MetadataOptions,
): BrokerRequest<MetadataResponse, RequestChannel> {
  return async (connection, timeoutMs) => {
    const { body } = await connection.request(clusterMetadata, { topics, ...options }, { timeoutMs })
    // Even a stale first response completes the bootstrap and lists other brokers to try.
    if (view.clusterId === null) view.applyClusterAndBrokers(body)
    // Metadata offsets of different clusters are not comparable; ClusterView later rejects another cluster's response.
    if (body.clusterId === view.clusterId) view.rejectStaleMetadata(body)
    return body
  }
}

/**
 * Extends the error of a failed connection to a broker's advertised address by a hint, which names the setting to change. Call it only for
 * an address at which this client has never found the broker: one that worked before is not the cause. A fenced broker is probably just
 * down, so it gets no hint.
 *
 * A TLS failure at a `ws://` address is final, because the client and the broker disagree about TLS.
 * @param wasReached whether the client has found the broker at another address, such as a proxy's, where a retry may find it again
 */
export function withAddressHint(
  thrown: unknown,
  { url, brokerId, fenced, listener }: BrokerAddress,
  wasReached: boolean = false,
): unknown {
  const error = toVltavaError(thrown)
  const { code, message, cause } = error
  // An address such as localhost:7101 may also lead to a broker of another cluster.
  const isWrongAddress = code === 'CONNECTION_FAILED' || code === 'INCONSISTENT_CLUSTER_ID'
  if (!isWrongAddress || brokerId === null || fenced) return thrown
  const tlsFailure = tlsFailureCause(error)
  if (tlsFailure !== null && url !== toSecureUrl(url) && !wasReached) return tlsFailure
  const setting = listener ? `${listener.name} in its advertised.listeners` : 'its advertised.url'
  const hint = listener?.isMissing
    ? `has no listener ${listener.name}; add that to its listeners`
    : `advertises this address; if it is running, set ${setting} to one that this client can reach`
  return new VltavaError(code, `${message} Broker ${brokerId} ${hint}.`, { cause })
}
