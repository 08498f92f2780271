// Sends a broker's requests to the active controller, which can change at any time. *Discovery* asks all known controllers which
// one is active, and runs again when a request shows that the current one is gone. A *route* is the connection that results. It
// is direct, or another voter relays it if the direct link is silent (controller-relay.ts).
import { AdaptiveTimeout } from '../../base/async/deadlines.ts'
import { InterruptibleSleep, settledWithin } from '../../base/async/waiting.ts'
import { messageWithCauses } from '../../base/errors.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { Api, ResponseOf } from '../../formats/protocol/api.ts'
import { findController } from '../../formats/protocol/peer/quorum.ts'
import type { Connection } from '../../io/net/connection.ts'
import { isSlowNetworkTimeout } from '../../io/net/request-table.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { RECOVERY_LAST_RESORT } from '../../model/recovery.ts'
import type { BrokerEnvironment, BrokerSettings, ConnectPeer } from '../common/broker-environment.ts'
import { type ConnectViaRelay, ControllerRelay, type ControllerRoute } from './controller-relay.ts'

/** The pause between discovery rounds while no voter knows a leader. An election takes a few hundred milliseconds. */
const DISCOVERY_PAUSE_MS = 50
/**
 * How long discovery waits for the controller to respond before it tries connecting through another voter. That connection must
 * still open within broker.disconnect.grace.ms.
 */
const DELAY_BEFORE_RELAYING_MS = 100
const RELAYED_CONNECTION_ADVICE =
  'check the network between this broker and the controller; it returns to the direct link by itself'

/** A route through another voter, or one of the two outcomes that `#relayIfControllerSilent` describes. */
type RouteChoice = ControllerRoute | 'direct' | 'undecided'
type DiscoveryResponse = ResponseOf<typeof findController>

/** Each known controller's response in one discovery round; null if it did not respond. */
type DiscoveryResponses = ReadonlyMap<ControllerAddress, Promise<DiscoveryResponse | null>>

interface FoundController {
  readonly controllerId: NodeId
  readonly term: number
}

/** The part of the broker's context that exists before the channel. */
interface NodeLinks {
  readonly environment: BrokerEnvironment
  readonly settings: BrokerSettings
  readonly connectPeer: ConnectPeer
  readonly connectVia: ConnectViaRelay
}

interface ControllerRequestOptions {
  readonly timeoutMs: number
  /** A hard timeout. `timeoutMs` is extended while a slow network is still transferring bytes, and this limit is not. */
  readonly limitMs?: number
  /** Set this for a change that the broker repeats until it gets a response. The timeout then grows while commits are slow. */
  readonly isAdaptive?: boolean
}

export interface ControllerAddress {
  readonly nodeId: NodeId
  /** The controller's URL; if null, `connectPeer` uses the configured address. */
  readonly url: string | null
  readonly isVoter: boolean
}

/** The configured controllers, plus the other voters in the metadata image. */
export function knownControllers(
  listed: readonly Omit<ControllerAddress, 'isVoter'>[],
  image: ClusterImage,
): readonly ControllerAddress[] {
  const { voters, brokers } = image
  // While the image lists no voters, every configured controller counts as one.
  const isVoter = (id: NodeId): boolean => voters.length === 0 || voters.some(({ nodeId }) => nodeId === id)
  const added = voters.filter(({ nodeId }) => !listed.some((known) => known.nodeId === nodeId))
  return [
    ...listed.map(({ nodeId, url }) => ({ nodeId, url, isVoter: isVoter(nodeId) })),
    ...added.map(({ nodeId, url }) => ({
      nodeId,
      url: url ?? brokers.get(nodeId)?.url ?? null,
      isVoter: true,
    })),
  ]
}

export class ControllerChannel {
  readonly roundTripTimeoutMs: number
  readonly #environment: BrokerEnvironment
  readonly #connectPeer: ConnectPeer
  readonly #knownControllers: () => readonly ControllerAddress[]
  readonly #relay: ControllerRelay
  #activeRoute: ControllerRoute | null = null
  #lastRelayNodeId: NodeId | null = null
  #discoveryInProgress: Promise<ControllerRoute | null> | null = null
  #removeCloseListener: () => void = () => {}
  #majorityRespondedAtMs = Number.NEGATIVE_INFINITY
  readonly #sleeper: InterruptibleSleep
  /** The requests in flight, each under the function that fails it. */
  readonly #routeByAbortCallback = new Map<
    (reason: string) => void,
    { readonly route: ControllerRoute; readonly endsWithController: boolean }
  >()
  readonly #commitTimeout: AdaptiveTimeout
  readonly #voterErrors = new Map<NodeId, string>()

  /** @param knownControllers this node comes first if it is one, because its own response needs no network */
  constructor(
    { environment, settings, connectPeer, connectVia }: NodeLinks,
    knownControllers: () => readonly ControllerAddress[],
  ) {
    this.roundTripTimeoutMs = settings.roundTripTimeoutMs
    this.#environment = environment
    this.#commitTimeout = new AdaptiveTimeout(environment.clock)
    this.#connectPeer = connectPeer
    this.#knownControllers = knownControllers
    this.#sleeper = new InterruptibleSleep(environment.clock)
    this.#relay = new ControllerRelay({
      environment,
      connectVia,
      activeRoute: () => this.#activeRoute,
      probeDirectConnection: (controllerId) => this.#probeDirectConnection(controllerId),
      onDirectRouteRestored: (route) => this.#activateRoute(route),
    })
  }

  get isRelayed(): boolean {
    return this.#activeRoute !== null && this.#activeRoute.viaNodeId !== null
  }

  get controllerId(): NodeId | null {
    return this.#activeRoute?.controllerId ?? null
  }

  /** When a majority of the voters last responded to controller discovery. */
  get majorityRespondedAtMs(): number {
    return this.#majorityRespondedAtMs
  }

  /**
   * Sends a request to the active controller. It is retried until the timeout, but only after a definite NOT_CONTROLLER or
   * CONNECTION_FAILED. A request that gets no response is not retried, but the next one starts with a discovery.
   * @throws VltavaError from the controller or the connection; REQUEST_TIMED_OUT (definite) if no controller was found in time
   */
  async request<Request, Response>(
    api: Api<Request, Response>,
    body: Request,
    options: ControllerRequestOptions,
  ): Promise<Response> {
    const deadlineMs = this.#environment.clock.monotonicMs() + options.timeoutMs
    let lastError: VltavaError | null = null
    while (!this.#sleeper.isStopped) {
      const remainingMs = deadlineMs - this.#environment.clock.monotonicMs()
      if (remainingMs <= 0) break
      const active = this.#activeRoute ?? (await this.#discover())
      if (active === null) {
        await this.#sleeper.sleep(DISCOVERY_PAUSE_MS)
        continue
      }
      const send = (timeoutMs: number): Promise<{ readonly body: Response }> => {
        const request = active.connection.request(api, body, { ...options, timeoutMs })
        return this.#rejectOnCloseOrReroute(request, active, timeoutMs > options.timeoutMs)
      }
      try {
        const minMs = Math.max(1, remainingMs)
        return (await (options.isAdaptive ? this.#commitTimeout.run(minMs, send) : send(minMs))).body
      } catch (thrown) {
        lastError = toVltavaError(thrown)
        // `limitMs` has expired while bytes were still flowing. The network is slow, but the controller is there, so the route is kept.
        if (isSlowNetworkTimeout(lastError)) throw lastError
        const { code } = lastError
        const hasControllerMoved = code === 'NOT_CONTROLLER' || code === 'CONNECTION_FAILED'
        const isUnanswered = code === 'CONNECTION_LOST' || code === 'REQUEST_TIMED_OUT'
        if (hasControllerMoved || isUnanswered) this.#deactivateRoute(active)
        if (code === 'REQUEST_TIMED_OUT' && active.viaNodeId !== null) this.#relay.discard(active)
        const mayRetry = hasControllerMoved && lastError.definite
        if (!mayRetry) throw lastError
        await this.#sleeper.sleep(DISCOVERY_PAUSE_MS)
      }
    }
    if (this.#sleeper.isStopped) throw new VltavaError('SHUTTING_DOWN', 'The broker is stopping.')
    const voters = this.#knownControllers()
      .filter(({ isVoter }) => isVoter)
      .map(({ nodeId }) => nodeId)
      .join(', ')
    throw new VltavaError(
      'REQUEST_TIMED_OUT',
      `No active controller was found within ${options.timeoutMs} ms (voters ${voters}); a majority of them must run.` +
        (lastError === null ? '' : ` Last answer: ${lastError.message}`) +
        [...this.#voterErrors.values()].map((why) => ` ${why}`).join('') +
        ` ${RECOVERY_LAST_RESORT}`,
      { definite: true, ...(lastError === null ? {} : { cause: lastError }) },
    )
  }

  sleepUnlessClosed(delayMs: number): Promise<void> {
    return this.#sleeper.sleep(delayMs)
  }

  close(): void {
    this.#activeRoute = null
    this.#sleeper.stop()
    this.#relay.stop()
    for (const abort of [...this.#routeByAbortCallback.keys()]) abort('The broker is stopping')
  }

  /**
   * Rejects with CONNECTION_LOST when the channel closes, or switches to a relay to the same controller, so that a long wait does not hang.
   * @param endsWithController whether to reject also when another controller becomes active. It is set for a request whose adaptive timeout
   * has grown, which would otherwise wait that long for the old controller.
   */
  #rejectOnCloseOrReroute<T>(
    promise: Promise<T>,
    route: ControllerRoute,
    endsWithController: boolean,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      // SHUTTING_DOWN would be the wrong error: it means that the request had no effect, but the controller may already have it.
      const abort = (reason: string): void =>
        reject(new VltavaError('CONNECTION_LOST', `${reason}; the controller may still carry this out.`))
      this.#routeByAbortCallback.set(abort, { route, endsWithController })
      promise.then(resolve, reject).finally(() => this.#routeByAbortCallback.delete(abort))
    })
  }

  #deactivateRoute(active: ControllerRoute): void {
    if (this.#activeRoute === active) this.#activeRoute = null
  }

  #activateRoute(route: ControllerRoute): ControllerRoute | null {
    if (this.#sleeper.isStopped) return null
    const { controllerId, viaNodeId, connection } = route
    const { log } = this.#environment
    if (viaNodeId !== this.#lastRelayNodeId) {
      if (viaNodeId === null) log.info('controller-link-direct', { controllerId })
      else log.warn('controller-link-relayed', { controllerId, viaNodeId, advice: RELAYED_CONNECTION_ADVICE })
    }
    this.#lastRelayNodeId = viaNodeId
    this.#activeRoute = route
    this.#removeCloseListener()
    this.#removeCloseListener = connection.onClose(() => this.#deactivateRoute(route))
    for (const [abort, { route: old, endsWithController }] of [...this.#routeByAbortCallback]) {
      const isSameController = old.controllerId === controllerId
      const isNewRelay = viaNodeId !== null && old.connection !== connection
      if (!isSameController && endsWithController) abort(`Node ${controllerId} has become the controller`)
      if (isSameController && isNewRelay) abort(`The link to controller ${controllerId} is silent`)
    }
    return route
  }

  #discover(): Promise<ControllerRoute | null> {
    this.#discoveryInProgress ??= this.#findRoute().finally(() => {
      this.#discoveryInProgress = null
    })
    return this.#discoveryInProgress
  }

  /**
   * Resolves once a majority has responded and one of them knows a controller. Any majority includes a voter that elected the
   * newest controller, so silent voters cause no delay. Otherwise it waits for all responses.
   */
  #newestController(responses: DiscoveryResponses): Promise<FoundController | null> {
    return new Promise((resolve, reject) => {
      let newest: FoundController | null = null
      let responded = 0
      const votersCount = [...responses.keys()].filter(({ isVoter }) => isVoter).length
      let pendingCount = responses.size
      for (const [voter, response] of responses) {
        response.then((reply) => {
          pendingCount--
          if (reply !== null && voter.isVoter) responded++
          if (reply !== null && reply.controllerId !== null && (newest === null || reply.term > newest.term))
            newest = { controllerId: reply.controllerId, term: reply.term }
          const isMajority = 2 * responded > votersCount
          if (isMajority) this.#majorityRespondedAtMs = this.#environment.clock.monotonicMs()
          if (pendingCount === 0 || (newest !== null && isMajority)) resolve(newest)
        }, reject)
      }
    })
  }

  async #queryVoter({ nodeId, url }: ControllerAddress): Promise<DiscoveryResponse | null> {
    try {
      const connection = await this.#connectPeer(nodeId, url)
      const { body } = await connection.request(findController, {}, { timeoutMs: this.roundTripTimeoutMs })
      this.#voterErrors.delete(nodeId)
      return body
    } catch (thrown) {
      this.#voterErrors.set(nodeId, toVltavaError(thrown).message)
      return null
    }
  }

  async #probeDirectConnection(controllerId: NodeId): Promise<Connection | null> {
    const controller = this.#knownControllers().find(({ nodeId }) => nodeId === controllerId)
    if (controller === undefined || (await this.#queryVoter(controller)) === null) return null
    return this.#connectDirectly(controller)
  }

  /** Queries all voters at once, takes the controller with the highest term, and chooses a route to it. */
  async #findRoute(): Promise<ControllerRoute | null> {
    const responses = new Map(this.#knownControllers().map((voter) => [voter, this.#queryVoter(voter)]))
    const newest = await this.#newestController(responses)
    const controller = this.#knownControllers().find(({ nodeId }) => nodeId === newest?.controllerId)
    if (controller === undefined) return null
    const route = await this.#relayIfControllerSilent(controller.nodeId, responses)
    if (route === 'undecided') return null
    if (route !== 'direct') return this.#activateRoute(route)
    const connection = await this.#connectDirectly(controller)
    return connection === null
      ? null
      : this.#activateRoute({ controllerId: controller.nodeId, connection, viaNodeId: null })
  }

  /**
   * Returns a route through another voter if the controller does not respond. Returns `direct` if the controller responded or no
   * voter can relay to it, and `undecided` on timeout.
   */
  async #relayIfControllerSilent(controllerId: NodeId, responses: DiscoveryResponses): Promise<RouteChoice> {
    const { clock } = this.#environment
    const ownResponse = [...responses].find(([{ nodeId }]) => nodeId === controllerId)?.[1]
    if (ownResponse === undefined) return 'direct'
    const chosen: { route: RouteChoice } = { route: 'undecided' }
    const direct = ownResponse.then((response) => {
      if (response !== null) chosen.route = 'direct'
    })
    await settledWithin(clock, [direct], DELAY_BEFORE_RELAYING_MS)
    if (chosen.route !== 'undecided' || this.#sleeper.isStopped) return chosen.route
    const candidates = [...responses]
      .filter(([{ nodeId }]) => nodeId !== controllerId)
      .map(async ([{ nodeId }, response]) =>
        (await response)?.controllerId === controllerId ? nodeId : null,
      )
    const relayed = this.#relay.open(controllerId, candidates).then((route) => {
      if (chosen.route === 'undecided') chosen.route = route ?? 'direct'
    })
    // Wait for the relay or the controller's own response, whichever comes first. If the direct query fails, only the relay counts.
    const decided = direct.then(() => (chosen.route === 'undecided' ? relayed : undefined))
    await settledWithin(clock, [Promise.race([relayed, decided])], this.roundTripTimeoutMs / 2)
    return chosen.route
  }

  async #connectDirectly({ nodeId, url }: ControllerAddress): Promise<Connection | null> {
    try {
      return await this.#connectPeer(nodeId, url)
    } catch (thrown) {
      this.#environment.log.debug('controller-unreachable', {
        nodeId,
        reason: messageWithCauses(toVltavaError(thrown)),
      })
      return null
    }
  }
}
