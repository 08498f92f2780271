// Connects a broker to the active controller through another voter while it cannot connect directly. Otherwise one broken link
// would cost a healthy broker its session. The relay keeps probing the direct link, and switches back once that works.
// A voter is a controller that has a vote in the Raft quorum.
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import type { Connection } from '../../io/net/connection.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'

const ROUTE_CHECK_INTERVAL_MS = 1_000
/** Consecutive successful probes before the direct connection is used again, to avoid flapping. */
const PROBES_BEFORE_DIRECT_ROUTE = 2
/**
 * A connection to the controller through another voter stays open for this many periodic checks after its last use, so that the
 * controller first hears from this broker on the new connection and does not mistake the close for a crash.
 */
const IDLE_CHECKS_BEFORE_CLOSE = 3

/** Opens an authenticated connection to a node, relayed through another node. The caller must close it. */
export type ConnectViaRelay = (nodeId: NodeId, viaNodeId: NodeId) => Promise<Connection>

export interface ControllerRoute {
  readonly controllerId: NodeId
  readonly connection: Connection
  /** The voter that relays the connection; null if it is direct. */
  readonly viaNodeId: NodeId | null
}

interface ControllerRelayOptions {
  readonly environment: BrokerEnvironment
  readonly connectVia: ConnectViaRelay
  /** The route that the broker currently uses to reach the controller. */
  readonly activeRoute: () => ControllerRoute | null
  /** Resolves to null unless the controller responds on the direct connection. */
  readonly probeDirectConnection: (controllerId: NodeId) => Promise<Connection | null>
  readonly onDirectRouteRestored: (route: ControllerRoute) => void
}

interface RelayAttempt {
  readonly controllerId: NodeId
  readonly routePromise: Promise<ControllerRoute | null>
  route: ControllerRoute | null
}

export class ControllerRelay {
  readonly #options: ControllerRelayOptions
  readonly #sleeper: InterruptibleSleep
  #currentRelayAttempt: RelayAttempt | null = null
  /** Relayed connections on which a request timed out. They are closed without waiting for their other requests. */
  readonly #timedOutRoutes = new WeakSet<ControllerRoute>()

  constructor(options: ControllerRelayOptions) {
    this.#options = options
    this.#sleeper = new InterruptibleSleep(options.environment.clock)
  }

  /**
   * Connects to the controller through all candidate voters at once, and keeps the first connection that succeeds. Reuses such a
   * connection if one is open or opening.
   * @param candidates each resolves to a voter that is in contact with the controller, or to null
   * @returns null if all failed. Never rejects.
   */
  open(controllerId: NodeId, candidates: readonly Promise<NodeId | null>[]): Promise<ControllerRoute | null> {
    const current = this.#currentRelayAttempt
    if (current?.controllerId === controllerId && current.route?.connection.isOpen !== false)
      return current.routePromise
    const routePromise = this.#connectViaFastestVoter(controllerId, candidates).then((route) => {
      currentRelayAttempt.route = route
      if (route !== null) this.#monitorRelayedRoute(route).catch(this.#failProcess)
      else if (this.#currentRelayAttempt === currentRelayAttempt) this.#currentRelayAttempt = null
      return route
    })
    const currentRelayAttempt: RelayAttempt = { controllerId, routePromise, route: null }
    this.#currentRelayAttempt = currentRelayAttempt
    return routePromise
  }

  /** Stops reusing a route through another voter after a request timed out on it, since that voter may be the cause. */
  discard(route: ControllerRoute): void {
    this.#timedOutRoutes.add(route)
    if (this.#currentRelayAttempt?.route === route) this.#currentRelayAttempt = null
  }

  stop(): void {
    this.#sleeper.stop()
  }

  #connectViaFastestVoter(
    controllerId: NodeId,
    candidates: readonly Promise<NodeId | null>[],
  ): Promise<ControllerRoute | null> {
    const { connectVia, environment } = this.#options
    return new Promise((resolve) => {
      let hasWinner = false
      const attempts = candidates.map(async (candidate) => {
        const viaNodeId = await candidate
        if (viaNodeId === null || hasWinner) return
        try {
          const connection = await connectVia(controllerId, viaNodeId)
          if (hasWinner) connection.close()
          else resolve({ controllerId, connection, viaNodeId })
          hasWinner = true
        } catch (thrown) {
          const reason = toVltavaError(thrown).message
          environment.log.debug('controller-relay-failed', { controllerId, viaNodeId, reason })
        }
      })
      Promise.all(attempts).then(() => resolve(null), this.#failProcess)
    })
  }

  /** Switches back to the direct connection once it works, and closes the relayed one when it is unused. */
  async #monitorRelayedRoute(route: ControllerRoute): Promise<void> {
    const { activeRoute, probeDirectConnection, onDirectRouteRestored } = this.#options
    const { controllerId, connection } = route
    let directProbes = 0
    let unusedChecks = 0
    const isNeeded = (): boolean =>
      unusedChecks < IDLE_CHECKS_BEFORE_CLOSE ||
      (connection.requestsInFlight > 0 && !this.#timedOutRoutes.has(route))
    while (connection.isOpen && isNeeded()) {
      await this.#sleeper.sleep(ROUTE_CHECK_INTERVAL_MS)
      if (this.#sleeper.isStopped) break
      const direct = activeRoute() === route ? await probeDirectConnection(controllerId) : null
      directProbes = direct === null ? 0 : directProbes + 1
      unusedChecks = activeRoute() === route ? 0 : unusedChecks + 1
      if (direct !== null && directProbes >= PROBES_BEFORE_DIRECT_ROUTE && activeRoute() === route)
        onDirectRouteRestored({ controllerId, connection: direct, viaNodeId: null })
    }
    connection.close()
  }

  readonly #failProcess = (error: unknown): void => {
    this.#options.environment.process.fail('the relay to the controller stopped', error)
  }
}
