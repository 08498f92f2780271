// Finds out which other brokers this one cannot reach. Probing begins at the first sign of a lost connection, and ends when all
// brokers respond. Heartbeats report the result to the controller, which can move a leadership to a better-connected broker.
import { NEVER, type TaskLoop } from '../../base/async/task-scope.ts'
import { isBrokerUnfenced } from '../../core/metadata/cluster-image.ts'
import { describeReplicas } from '../../formats/protocol/log-admin.ts'
import { type ErrorName, toVltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { BrokerContext } from './broker-context.ts'

/** Short, because the controller acts on a report until the next probe corrects it. */
const PROBE_PAUSE_MS = 250

/** The errors which mean that the peer did not respond. Any other error came from the peer, which is therefore reachable. */
export const NO_RESPONSE_ERRORS: ReadonlySet<ErrorName> = new Set([
  'CONNECTION_FAILED',
  'CONNECTION_LOST',
  'REQUEST_TIMED_OUT',
])

export class PeerProber {
  readonly #context: BrokerContext
  readonly #unreachablePeers = new Set<NodeId>()
  readonly #loop: TaskLoop

  constructor(context: BrokerContext) {
    this.#context = context
    this.#loop = context.tasks.whenWoken({ name: 'peer-probe', onError: 'fatal' }, () => this.#probeAll())
  }

  get unreachablePeers(): ReadonlySet<NodeId> {
    return this.#unreachablePeers
  }

  start(): void {
    this.#loop.wake()
  }

  /** One run of the loop. It returns `NEVER` as the delay until the next, and wakes the loop itself while a broker is unreachable. */
  async #probeAll(): Promise<number> {
    const peers = [...this.#context.image().brokers.values()]
      .filter(
        (broker) => isBrokerUnfenced(broker) && broker.brokerId !== this.#context.nodeId && !broker.isStandby,
      )
      .map(({ brokerId }) => brokerId)
    this.#forgetFormerPeers(peers)
    await Promise.all(
      peers.map(async (nodeId) => this.#recordReachability(nodeId, await this.#probe(nodeId))),
    )
    // The pause is part of the run, so that `start` cannot cut it short.
    await this.#context.tasks.sleep(PROBE_PAUSE_MS)
    if (this.#unreachablePeers.size > 0) this.#loop.wake()
    return NEVER
  }

  /** Forgets brokers that stopped serving, without logging them as reachable. */
  #forgetFormerPeers(peers: readonly NodeId[]): void {
    const gone = [...this.#unreachablePeers].filter((nodeId) => !peers.includes(nodeId))
    for (const nodeId of gone) this.#unreachablePeers.delete(nodeId)
    if (gone.length > 0) this.#context.heartbeatNow()
  }

  #recordReachability(nodeId: NodeId, isReachable: boolean): void {
    const wasReachable = !this.#unreachablePeers.has(nodeId)
    if (isReachable === wasReachable || this.#context.tasks.isStopped) return
    const { environment, settings, heartbeatNow } = this.#context
    if (isReachable) {
      this.#unreachablePeers.delete(nodeId)
      environment.log.info('broker-reachable', { brokerId: nodeId })
    } else {
      this.#unreachablePeers.add(nodeId)
      environment.log.warn('broker-unreachable', { brokerId: nodeId, waitedMs: settings.roundTripTimeoutMs })
    }
    heartbeatNow()
  }

  /** A probe is an empty request. Resolves to whether the broker has responded to it, even if with an error. */
  async #probe(nodeId: NodeId): Promise<boolean> {
    // The limit is for connect, handshake and response together.
    const timeout = { timeoutMs: this.#context.settings.roundTripTimeoutMs }
    try {
      await this.#context.peers.toBroker(nodeId, describeReplicas, { partitions: [] }, timeout)
      return true
    } catch (thrown) {
      return !NO_RESPONSE_ERRORS.has(toVltavaError(thrown).code)
    }
  }
}
