import { Sleeper } from '../../base/async/sleeper.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Connection } from '../../net/connection.ts'
import { isDelayedByLink } from '../../net/request-table.ts'
import type { Api, ResponseOf } from '../../protocol/api.ts'
import { findController } from '../../protocol/quorum.ts'
import type { BrokerEnvironment, ConnectPeer } from '../common/broker-environment.ts'

const DISCOVERY_TIMEOUT_MS = 1_000
/** Between rounds over all voters while none knows a leader: an election takes some hundred milliseconds. */
const DISCOVERY_PAUSE_MS = 50

interface ActiveController {
  readonly controllerId: NodeId
  readonly connection: Connection
}

type FindControllerAnswer = ResponseOf<typeof findController>

interface FoundController {
  readonly controllerId: NodeId
  readonly term: number
}

export interface ControllerLinkOptions {
  readonly environment: BrokerEnvironment
  readonly connectPeer: ConnectPeer
  /** All known controllers. This node comes first if it is one, because its own answer needs no network. */
  readonly voters: () => readonly ControllerAddress[]
}

export interface ControllerAddress {
  readonly nodeId: NodeId
  /** null: `connectPeer` uses the configured address. */
  readonly url: string | null
  /** Whether it counts for a majority. */
  readonly isVoter: boolean
}

/** The configured controllers, and the other voters in the image. */
export function controllersKnown(
  listed: readonly Omit<ControllerAddress, 'isVoter'>[],
  image: ClusterImage,
): readonly ControllerAddress[] {
  const { voters, brokers } = image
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

/** Sends requests to the active controller, and finds the new one when it changes. */
export class ControllerLink {
  readonly #environment: BrokerEnvironment
  readonly #connectPeer: ConnectPeer
  readonly #voters: ControllerLinkOptions['voters']
  #active: ActiveController | null = null
  #discovery: Promise<ActiveController | null> | null = null
  #majorityAtMs = Number.NEGATIVE_INFINITY
  readonly #sleeper: Sleeper
  readonly #waiting = new Set<() => void>()
  /** The errors of the voters that did not answer the last search. */
  readonly #silent = new Map<NodeId, string>()

  constructor(options: ControllerLinkOptions) {
    this.#environment = options.environment
    this.#connectPeer = options.connectPeer
    this.#voters = options.voters
    this.#sleeper = new Sleeper(options.environment.clock)
  }

  /** The controller of the last successful discovery. */
  get controllerId(): NodeId | null {
    return this.#active?.controllerId ?? null
  }

  /** When a majority of the voters last answered a search for the active one. */
  get majorityAtMs(): number {
    return this.#majorityAtMs
  }

  /**
   * Sends a request to the active controller. An attempt without effect is repeated until the timeout; the caller handles any
   * other failure.
   * @throws VltavaError of the controller's answer; REQUEST_TIMED_OUT (definite) when no controller was found in time.
   */
  async request<Request, Response>(
    api: Api<Request, Response>,
    body: Request,
    options: { readonly timeoutMs: number; readonly limitMs?: number },
  ): Promise<Response> {
    const deadlineMs = this.#environment.clock.monotonicMs() + options.timeoutMs
    let lastError: VltavaError | null = null
    while (!this.#sleeper.isStopped) {
      const remainingMs = deadlineMs - this.#environment.clock.monotonicMs()
      if (remainingMs <= 0) break
      const active = this.#active ?? (await this.#discover())
      if (active === null) {
        await this.#sleeper.sleep(DISCOVERY_PAUSE_MS)
        continue
      }
      try {
        const request = active.connection.request(api, body, {
          ...options,
          timeoutMs: Math.max(1, remainingMs),
        })
        return (await this.#untilClosed(request)).body
      } catch (thrown) {
        lastError = toVltavaError(thrown)
        if (isDelayedByLink(lastError)) throw lastError
        const moved = lastError.code === 'NOT_CONTROLLER' || lastError.code === 'CONNECTION_FAILED'
        if (moved || lastError.code === 'CONNECTION_LOST' || lastError.code === 'REQUEST_TIMED_OUT') {
          this.#forget(active)
        }
        if (!moved || !lastError.definite) throw lastError
        await this.#sleeper.sleep(DISCOVERY_PAUSE_MS)
      }
    }
    if (this.#sleeper.isStopped) throw new VltavaError('SHUTTING_DOWN', 'The broker is stopping.')
    const voters = this.#voters()
      .filter(({ isVoter }) => isVoter)
      .map(({ nodeId }) => nodeId)
      .join(', ')
    throw new VltavaError(
      'REQUEST_TIMED_OUT',
      `No active controller was found within ${options.timeoutMs} ms (voters ${voters}); a majority of them must run.` +
        (lastError === null ? '' : ` Last answer: ${lastError.message}`) +
        [...this.#silent.values()].map((why) => ` ${why}`).join(''),
      { definite: true, ...(lastError === null ? {} : { cause: lastError }) },
    )
  }

  /** Resolves after the delay, or at once when the link closes. */
  pause(delayMs: number): Promise<void> {
    return this.#sleeper.sleep(delayMs)
  }

  close(): void {
    this.#active = null
    this.#sleeper.stop()
    for (const giveUp of [...this.#waiting]) giveUp()
  }

  /** The promise, or CONNECTION_LOST as soon as the link closes: a parked request would keep a stopping node waiting. */
  #untilClosed<T>(promise: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      // Not SHUTTING_DOWN, which says that nothing was done: the request is at the controller already.
      const giveUp = (): void => {
        reject(
          new VltavaError(
            'CONNECTION_LOST',
            'The broker is stopping; the controller may still carry this out.',
          ),
        )
      }
      this.#waiting.add(giveUp)
      promise.then(resolve, reject).finally(() => this.#waiting.delete(giveUp))
    })
  }

  #forget(active: ActiveController): void {
    if (this.#active === active) this.#active = null
  }

  #discover(): Promise<ActiveController | null> {
    this.#discovery ??= this.#ask().finally(() => {
      this.#discovery = null
    })
    return this.#discovery
  }

  /**
   * Resolves when a majority has answered and one of them knows a controller. Any majority includes a voter that elected the
   * newest controller, so silent voters cause no delay. Without such a majority it waits for all answers.
   */
  #newestAnswer(): Promise<FoundController | null> {
    return new Promise((resolve, reject) => {
      let best: FoundController | null = null
      let answered = 0
      const voters = this.#voters()
      const votersCount = voters.filter(({ isVoter }) => isVoter).length
      let left = voters.length
      for (const voter of voters) {
        this.#askOne(voter).then((answer) => {
          left--
          if (answer !== null && voter.isVoter) answered++
          if (answer !== null && answer.controllerId !== null && (best === null || answer.term > best.term))
            best = { controllerId: answer.controllerId, term: answer.term }
          const isMajority = 2 * answered > votersCount
          if (isMajority) this.#majorityAtMs = this.#environment.clock.monotonicMs()
          if (left === 0 || (best !== null && isMajority)) resolve(best)
        }, reject)
      }
    })
  }

  /** null without an answer. */
  async #askOne({ nodeId, url }: ControllerAddress): Promise<FindControllerAnswer | null> {
    try {
      const connection = await this.#connectPeer(nodeId, url)
      const { body } = await connection.request(findController, {}, { timeoutMs: DISCOVERY_TIMEOUT_MS })
      this.#silent.delete(nodeId)
      return body
    } catch (thrown) {
      this.#silent.set(nodeId, toVltavaError(thrown).message)
      return null
    }
  }

  /** Asks all voters at once, and takes the newest term's answer. */
  async #ask(): Promise<ActiveController | null> {
    const best = await this.#newestAnswer()
    const voter = this.#voters().find(({ nodeId }) => nodeId === best?.controllerId)
    if (best === null || voter === undefined) return null
    try {
      const connection = await this.#connectPeer(voter.nodeId, voter.url)
      if (this.#sleeper.isStopped) return null
      const active = { controllerId: voter.nodeId, connection }
      this.#active = active
      connection.onClose(() => this.#forget(active))
      return active
    } catch (thrown) {
      this.#environment.log.debug('controller-unreachable', {
        nodeId: voter.nodeId,
        reason: messageWithCauses(toVltavaError(thrown)),
      })
      return null
    }
  }
}
