// The entry point of `cluster.balance`, which evens out the replicas and the preferred leaders among the brokers. It plans the moves, sets
// the reassignment throttle, and lets a `BalanceRun` carry out the plan. After a failure or an abort, it cancels its moves and removes the
// throttle.
import { toVltavaError } from '../../../model/errors.ts'
import type { Call } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { neverAborted } from '../../common/abort.ts'
import { customOption, integerOption, type OptionsInput, resolveOptions } from '../../common/options.ts'
import { startCall } from '../admin-call.ts'
import { TIMEOUT_OPTIONS } from '../admin-options.ts'
import {
  brokerResourceName,
  changeConfigs,
  fetchConfigs,
  resolveAlterBrokerConfigs,
} from '../config-calls.ts'
import { CONCURRENT_MOVES_DEFAULT, CONCURRENT_MOVES_MAX } from '../follow-moves.ts'
import {
  removeThrottleIfUnused,
  setThrottle,
  THROTTLE_RANGE,
  type ThrottleAdmin,
  type ThrottleState,
} from '../move-throttle.ts'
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
  /** The most bytes per second that each broker sends and receives for new replicas; at least 1,024. Default: no new limit. */
  throttleBytesPerSecond: customOption<number | null>({
    fallback: null,
    allowed: `an integer from ${THROTTLE_RANGE.min}, or null`,
    check: (value) => value === null || integerOption({ ...THROTTLE_RANGE, fallback: 0 }).check(value),
  }),
  /** Called about twice a second or more often, and with the plan before its first move starts. */
  onProgress: customOption<((progress: BalanceProgress) => void) | null>({
    fallback: null,
    allowed: 'a function or null',
    check: (value) => value === null || typeof value === 'function',
  }),
  /** The timeout of each request, including retries; the call itself has none. 100 to 300,000 ms, default 30,000. */
  timeoutMs: TIMEOUT_OPTIONS.timeoutMs,
  /** Aborts the call. It cancels its moves in progress, removes the throttle, and then rejects with ABORTED. */
  signal: TIMEOUT_OPTIONS.signal,
} as const

/** The options of `cluster.balance`. */
export type BalanceOptions = OptionsInput<typeof BALANCE_OPTIONS>

export async function balanceCluster(client: ClientContext, options: BalanceOptions): Promise<BalanceResult> {
  const method = 'cluster.balance'
  const { timeoutMs, signal, throttleBytesPerSecond, ...runOptions } = resolveOptions(
    BALANCE_OPTIONS,
    options,
    method,
  )
  return await startCall(client, { timeoutMs, signal }, method).run(async (call) => {
    // Plan first, so that a missing permission or broker fails the call before anything has changed.
    const plan = balancePlan(await readBalanceInput(call))
    const run = new BalanceRun(call, runOptions)
    const admin = throttleAdmin(call)
    try {
      if (throttleBytesPerSecond !== null && plan.moves.length + plan.underWay > 0)
        await setThrottle(admin, throttleBytesPerSecond)
      const result = await run.run(plan)
      return { ...result, throttle: await removeThrottle(admin, { isOwn: throttleBytesPerSecond !== null }) }
    } catch (error) {
      // Report the original error even if the clean-up fails too. The next balance deals with whatever the clean-up left behind.
      await cleanUp(call.renewed(CLEAN_UP_TIMEOUT_MS, neverAborted()), run).catch(() => {})
      throw error
    }
  })
}

/** Also removes a throttle that this call did not set, because a run that was killed may have left it. */
async function removeThrottle(
  admin: ThrottleAdmin,
  { isOwn }: { readonly isOwn: boolean },
): Promise<ThrottleState> {
  try {
    return (await removeThrottleIfUnused(admin)).throttle
  } catch (error) {
    // A balance without a throttle needs no permission for configs.
    if (!isOwn && toVltavaError(error).code === 'CLUSTER_AUTHORIZATION_FAILED') return 'none'
    throw error
  }
}

/** Cancels the run's moves, and removes the throttle. A move that continued would either keep the throttle in place or run without it. */
async function cleanUp(call: Call, run: BalanceRun): Promise<void> {
  const admin = throttleAdmin(call)
  const own = (await admin.listReassignments()).filter((move) => run.owns(move))
  const cancellations = own.map(({ topic, partition }) => ({ topic, partition, replicas: null }))
  if (own.length > 0) await startMoves(call.renewed(), cancellations)
  await removeThrottleIfUnused(admin)
}

function throttleAdmin(call: Call): ThrottleAdmin {
  return {
    listReassignments: () => listMoves(call.renewed()),
    brokers: {
      describeConfigs: (broker) =>
        fetchConfigs(call.renewed(), {
          resource: 'broker',
          name: brokerResourceName('cluster.balance', broker),
        }),
      alterConfigs: (change) => changeConfigs(call.renewed(), resolveAlterBrokerConfigs(change)),
    },
  }
}
