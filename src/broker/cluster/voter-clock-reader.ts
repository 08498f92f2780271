// Asks all voters of the controller quorum for their wall-clock time, so that a broker can check its own clock before it acts on
// it, as when it deletes records by age. Asking only the active controller would not do, because its clock may be the wrong one.
import type { TaskScope } from '../../base/async/task-scope.ts'
import type { Clock } from '../../base/clock.ts'
import type { VoterWallClockReply } from '../../core/log/wall-clock-validator.ts'
import { findController } from '../../formats/protocol/quorum.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ConnectPeer } from '../common/broker-environment.ts'
import type { ControllerAddress } from './controller-channel.ts'

const CLOCK_QUERY_TIMEOUT_MS = 5_000

export interface VoterClockReaderOptions {
  readonly clock: Clock
  readonly tasks: TaskScope
  readonly connectPeer: ConnectPeer
  readonly controllers: () => readonly ControllerAddress[]
}

export class VoterClockReader {
  readonly #options: VoterClockReaderOptions

  constructor(options: VoterClockReaderOptions) {
    this.#options = options
  }

  get isStopped(): boolean {
    return this.#options.tasks.isStopped
  }

  /** Resolves when enough or all voters have responded, on timeout, or when the scope stops. The result lists all voters. */
  async query(
    isEnough: (voters: readonly VoterWallClockReply[]) => boolean,
  ): Promise<readonly VoterWallClockReply[]> {
    const { tasks, controllers } = this.#options
    const voters = controllers().filter(({ isVoter }) => isVoter)
    const responses = new Map<NodeId, VoterWallClockReply['response']>()
    const times = (): VoterWallClockReply[] =>
      voters.map(({ nodeId }) => ({ nodeId, response: responses.get(nodeId) ?? null }))
    if (tasks.isStopped || voters.length === 0) return times()
    const wait = tasks.child()
    const end = (): void => wait.cancel()
    // The requests are not tasks, because a stop must not wait for a voter that is slow to connect.
    for (const voter of voters) {
      this.#queryVoter(voter).then((response) => {
        responses.set(voter.nodeId, response)
        if (responses.size === voters.length || isEnough(times())) end()
      }, end)
    }
    await wait.sleep(CLOCK_QUERY_TIMEOUT_MS)
    end()
    return times()
  }

  async #queryVoter({ nodeId, url }: ControllerAddress): Promise<VoterWallClockReply['response']> {
    const { clock, connectPeer } = this.#options
    try {
      const connection = await connectPeer(nodeId, url)
      const requestedAtMs = clock.monotonicMs()
      const { body } = await connection.request(findController, {}, { timeoutMs: CLOCK_QUERY_TIMEOUT_MS })
      if (body.wallMs === null) return null
      return { wallMs: body.wallMs, requestedAtMs, respondedAtMs: clock.monotonicMs() }
    } catch {
      return null
    }
  }
}
