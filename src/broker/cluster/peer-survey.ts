import { settledWithin } from '../../base/async/settled-within.ts'
import { Sleeper } from '../../base/async/sleeper.ts'
import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { ErrorName } from '../../model/error-codes.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Connection } from '../../net/connection.ts'
import { describeReplicas } from '../../protocol/describe-replicas.ts'

/** Covers the connect, the handshake and the response. */
const ANSWER_MAX_MS = 1_000
const PAUSE_MS = 1_000

/** The errors that mean no response. Any other error came from the peer, which is therefore reachable. */
const SILENCE: ReadonlySet<ErrorName> = new Set(['CONNECTION_FAILED', 'CONNECTION_LOST', 'REQUEST_TIMED_OUT'])

export interface PeerSurveyOptions {
  readonly clock: Clock
  readonly log: Log
  readonly connect: (nodeId: NodeId) => Promise<Connection>
  /** The other brokers that the metadata shows as serving. */
  readonly peers: () => readonly NodeId[]
  /** Called when `unreachable` has changed. */
  readonly onChanged: () => void
  readonly onError: (error: unknown) => void
}

/**
 * Probes which other brokers are unreachable, from the first sign of a lost connection until all respond. Heartbeats report the
 * result to the controller, which can move a leadership to a better-connected broker.
 */
export class PeerSurvey {
  readonly #options: PeerSurveyOptions
  readonly #sleeper: Sleeper
  readonly #unreachable = new Set<NodeId>()
  #isRunning = false

  constructor(options: PeerSurveyOptions) {
    this.#options = options
    this.#sleeper = new Sleeper(options.clock)
  }

  /** The brokers that did not respond to the last probe. */
  get unreachable(): ReadonlySet<NodeId> {
    return this.#unreachable
  }

  /** Starts probing, unless it is already running. */
  start(): void {
    if (this.#isRunning || this.#sleeper.isStopped) return
    this.#isRunning = true
    this.#run().catch(this.#options.onError)
  }

  stop(): void {
    this.#sleeper.stop()
  }

  async #run(): Promise<void> {
    do {
      const peers = this.#options.peers()
      this.#forgetOthers(peers)
      await Promise.all(peers.map(async (nodeId) => this.#note(nodeId, await this.#answers(nodeId))))
      await this.#sleeper.sleep(PAUSE_MS)
    } while (this.#unreachable.size > 0 && !this.#sleeper.isStopped)
    this.#isRunning = false
  }

  /** Forgets brokers that stopped serving, without logging them as reachable. */
  #forgetOthers(peers: readonly NodeId[]): void {
    const gone = [...this.#unreachable].filter((nodeId) => !peers.includes(nodeId))
    for (const nodeId of gone) this.#unreachable.delete(nodeId)
    if (gone.length > 0) this.#options.onChanged()
  }

  #note(nodeId: NodeId, isReached: boolean): void {
    if (isReached === !this.#unreachable.has(nodeId) || this.#sleeper.isStopped) return
    const { log, onChanged } = this.#options
    if (isReached) this.#unreachable.delete(nodeId)
    else this.#unreachable.add(nodeId)
    if (isReached) log.info('broker-reachable', { brokerId: nodeId })
    else log.warn('broker-unreachable', { brokerId: nodeId, waitedMs: ANSWER_MAX_MS })
    onChanged()
  }

  async #answers(nodeId: NodeId): Promise<boolean> {
    let hasAnswered = false
    let isConnected = false
    const deadlineMs = this.#options.clock.monotonicMs() + ANSWER_MAX_MS
    const asking = this.#options
      .connect(nodeId)
      .then((connection) => {
        isConnected = true
        const timeoutMs = Math.max(1, deadlineMs - this.#options.clock.monotonicMs())
        return connection.request(describeReplicas, { partitions: [] }, { timeoutMs })
      })
      .then(
        () => {
          hasAnswered = true
        },
        (thrown: unknown) => {
          hasAnswered = !SILENCE.has(toVltavaError(thrown).code)
        },
      )
    await settledWithin(this.#options.clock, [asking], ANSWER_MAX_MS)
    // The request has its own deadline, which is extended while its response is queued behind data on a slow link.
    if (isConnected) await asking
    return hasAnswered
  }
}
