import type { Clock } from '../../base/clock.ts'
import type { Random } from '../../base/random.ts'
import type { AuthorizerConfig } from '../../core/metadata/decisions/decide-access.ts'
import type { Decision, DecisionContext } from '../../core/metadata/decisions/decision.ts'

/** The part of the Controller that the handlers of this directory use. */
export interface CommandRunner {
  run<Response>(
    decide: (context: DecisionContext) => Decision<Response>,
    timeoutMs?: number,
  ): Promise<Response>
}

export interface TieringHandlerOptions {
  /** Throws NOT_CONTROLLER if this node is not a running quorum member. */
  readonly controller: () => CommandRunner
  readonly clock: Clock
  readonly random: Random
  readonly authorizer: AuthorizerConfig
}
