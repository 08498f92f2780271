// Queries all voters of the controller quorum for their time, because the active controller's clock may be the wrong one.
import type { Clock } from '../../base/clock.ts'
import type { VoterWallClockReply } from '../../log/wall-clock-validator.ts'
import type { NodeId } from '../../model/ids.ts'
import { findController } from '../../protocol/quorum.ts'
import type { ConnectPeer } from '../common/broker-environment.ts'
import type { ControllerAddress } from './controller-channel.ts'

const CLOCK_QUERY_TIMEOUT_MS = 5_000

export interface VoterClockReaderOptions {
  readonly clock: Clock
  readonly connectPeer: ConnectPeer
  readonly controllers: () => readonly ControllerAddress[]
}

export class VoterClockReader {
  readonly #options: VoterClockReaderOptions
  readonly #abortCallbacks = new Set<() => void>()
  #isStopped = false

  constructor(options: VoterClockReaderOptions) {
    this.#options = options
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Resolves when enough or all voters have responded, on timeout, or on `stop`. The result lists all voters. */
  query(
    isEnough: (voters: readonly VoterWallClockReply[]) => boolean,
  ): Promise<readonly VoterWallClockReply[]> {
    const { clock, controllers } = this.#options
    const voters = controllers().filter(({ isVoter }) => isVoter)
    const responses = new Map<NodeId, VoterWallClockReply['response']>()
    const times = (): VoterWallClockReply[] =>
      voters.map(({ nodeId }) => ({ nodeId, response: responses.get(nodeId) ?? null }))
    if (this.#isStopped || voters.length === 0) return Promise.resolve(times())
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel()
        this.#abortCallbacks.delete(end)
        resolve(times())
      }
      const timer = clock.setTimer(CLOCK_QUERY_TIMEOUT_MS, end)
      this.#abortCallbacks.add(end)
      for (const voter of voters) {
        this.#queryVoter(voter).then((response) => {
          responses.set(voter.nodeId, response)
          if (responses.size === voters.length || isEnough(times())) end()
        }, end)
      }
    })
  }

  stop(): void {
    this.#isStopped = true
    for (const abort of [...this.#abortCallbacks]) abort()
  }

  async #queryVoter({ nodeId, url }: ControllerAddress): Promise<VoterWallClockReply['response']> {
    const { clock, connectPeer } = this.#options
    try {
      const connection = await connectPeer(nodeId, url)
      const requestedAtMs = clock.monotonicMs()
      const { body } = await connection.request(findController, {}, { timeoutMs: CLOCK_QUERY_TIMEOUT_MS })
      return { wallMs: body.wallMs, requestedAtMs, respondedAtMs: clock.monotonicMs() }
    } catch {
      return null
    }
  }
}
