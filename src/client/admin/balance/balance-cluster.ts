// The entry point of `cluster.balance`, which evens out the replicas and the preferred leaders among the brokers. It plans the moves, and
// lets a `BalanceRun` carry out the plan. After a failure or an abort, it cancels its moves.
import type { Call } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { neverAborted } from '../../common/abort.ts'
import { customOption, integerOption, type OptionsInput, resolveOptions } from '../../common/options.ts'
import { startCall } from '../admin-call.ts'
import { TIMEOUT_OPTIONS } from '../admin-options.ts'
import { CONCURRENT_MOVES_DEFAULT, CONCURRENT_MOVES_MAX } from '../follow-moves.ts'
import { THROTTLE_OPTION } from '../move-throttle.ts'
import { listMoves, startMoves } from '../reassign-calls.ts'
import { balancePlan } from './balance-plan.ts'
import { BalanceRun } from './balance-run.ts'
import type { BalanceProgress, BalanceResult } from './balance-types.ts'
import { readBalanceInput } from './read-balance-input.ts'

/** The timeout of each request that cleans up after an abort or a failure, for which the caller is already waiting. */
const CLEAN_UP_TIMEOUT_MS = 5_000

export const BALANCE_OPTIONS = {
  /** The most partitions that are copied at the same time, including other reassignments. 1 to 10,000, default 10. */
  movesMax: integerOption({ min: 1, max: CONCURRENT_MOVES_MAX, fallback: CONCURRENT_MOVES_DEFAULT }),
  /** The most bytes per second that each broker sends and receives for the moves; at least 1,024. It ends with them. Default: none. */
  throttleBytesPerSecond: THROTTLE_OPTION,
  /** Called about twice a second or more often, and with the plan before its first move starts. */
  onProgress: customOption<((progress: BalanceProgress) => void) | null>({
    fallback: null,
    allowed: 'a function or null',
    check: (value) => value === null || typeof value === 'function',
  }),
  /** The timeout of each request, including retries; the call itself has none. 100 to 300,000 ms, default 30,000. */
  timeoutMs: TIMEOUT_OPTIONS.timeoutMs,
  /** Aborts the call. It cancels its moves in progress and then rejects with ABORTED. */
  signal: TIMEOUT_OPTIONS.signal,
} as const

/** The options of `cluster.balance`. */
export type BalanceOptions = OptionsInput<typeof BALANCE_OPTIONS>

export async function balanceCluster(client: ClientContext, options: BalanceOptions): Promise<BalanceResult> {
  const method = 'cluster.balance'
  const { timeoutMs, signal, ...runOptions } = resolveOptions(BALANCE_OPTIONS, options, method)
  return await startCall(client, { timeoutMs, signal }, method).run(async (call) => {
    // Plan first, so that a missing permission or broker fails the call before anything has changed.
    const plan = balancePlan(await readBalanceInput(call))
    const run = new BalanceRun(call, runOptions)
    try {
      const result = await run.run(plan)
      const hadThrottle = runOptions.throttleBytesPerSecond !== null && result.moves.length > 0
      return { ...result, throttle: hadThrottle ? 'removed' : 'none' }
    } catch (error) {
      // Report the original error even if the clean-up fails too. The next balance deals with whatever the clean-up left behind.
      await cleanUp(call.renewed(CLEAN_UP_TIMEOUT_MS, neverAborted()), run).catch(() => {})
      throw error
    }
  })
}

/** Cancels the run's moves. */
async function cleanUp(call: Call, run: BalanceRun): Promise<void> {
  const own = (await listMoves(call.renewed())).filter((move) => run.owns(move))
  const cancellations = own.map(({ topic, partition }) => ({ topic, partition, replicas: null }))
  if (own.length > 0) await startMoves(call.renewed(), cancellations)
}
