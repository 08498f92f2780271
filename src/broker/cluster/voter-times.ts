// Queries all voters of the controller quorum for their time, because the active controller's clock may be the wrong one.
import type { Clock } from '../../base/clock.ts'
import type { VoterTime } from '../../log/clock-trust.ts'
import type { NodeId } from '../../model/ids.ts'
import { findController } from '../../protocol/quorum.ts'
import type { ConnectPeer } from '../common/broker-environment.ts'
import type { ControllerAddress } from './controller-link.ts'

const ANSWER_TIMEOUT_MS = 5_000

export interface VoterTimesOptions {
  readonly clock: Clock
  readonly connectPeer: ConnectPeer
  readonly controllers: () => readonly ControllerAddress[]
}

export class VoterTimes {
  readonly #options: VoterTimesOptions
  /** The abort function of each query in flight. */
  readonly #giveUps = new Set<() => void>()
  #isStopped = false

  constructor(options: VoterTimesOptions) {
    this.#options = options
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Resolves when enough or all voters have responded, after a timeout, or on `stop`. The result lists all voters. */
  ask(isEnough: (voters: readonly VoterTime[]) => boolean): Promise<readonly VoterTime[]> {
    const { clock, controllers } = this.#options
    const voters = controllers().filter(({ isVoter }) => isVoter)
    const answers = new Map<NodeId, VoterTime['answer']>()
    const times = (): VoterTime[] =>
      voters.map(({ nodeId }) => ({ nodeId, answer: answers.get(nodeId) ?? null }))
    if (this.#isStopped || voters.length === 0) return Promise.resolve(times())
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel()
        this.#giveUps.delete(end)
        resolve(times())
      }
      const timer = clock.setTimer(ANSWER_TIMEOUT_MS, end)
      this.#giveUps.add(end)
      for (const voter of voters) {
        this.#askOne(voter).then((answer) => {
          answers.set(voter.nodeId, answer)
          if (answers.size === voters.length || isEnough(times())) end()
        }, end)
      }
    })
  }

  stop(): void {
    this.#isStopped = true
    for (const giveUp of [...this.#giveUps]) giveUp()
  }

  /** null if the voter does not respond. */
  async #askOne({ nodeId, url }: ControllerAddress): Promise<VoterTime['answer']> {
    const { clock, connectPeer } = this.#options
    try {
      const connection = await connectPeer(nodeId, url)
      const askedMs = clock.monotonicMs()
      const { body } = await connection.request(findController, {}, { timeoutMs: ANSWER_TIMEOUT_MS })
      return { wallMs: body.wallMs, askedMs, answeredMs: clock.monotonicMs() }
    } catch {
      return null
    }
  }
}
