// `cluster.health`. One check first collects facts from the nodes (`observeCluster`), and then judges them without I/O (`assessHealth`).
// With `waitMs`, it repeats the check until the cluster is healthy.
import type { ClientContext } from '../../cluster/client-context.ts'
import {
  booleanOption,
  customOption,
  integerOption,
  type OptionsInput,
  resolveOptions,
} from '../../common/options.ts'
import { startCall } from '../admin-call.ts'
import { TIMEOUT_OPTIONS } from '../admin-options.ts'
import { assessHealth } from './assess-health.ts'
import type { ClusterHealth } from './health-report.ts'
import { observeCluster } from './observe-cluster.ts'

const RECHECK_INTERVAL_MS = 500
/**
 * How long `waitMs` still applies while logins are refused. A new cluster accepts connections just before it has created its first user.
 */
const REFUSAL_GRACE_MS = 3_000

export const HEALTH_TIMEOUT_RANGE_MS = { min: 500, max: 300_000 } as const
export const HEALTH_WAIT_MAX_MS = 24 * 60 * 60 * 1_000

export const CLUSTER_HEALTH_OPTIONS = {
  /** The time limit of one check. A node counts as silent after a fifth of it. 500 to 300,000 ms, default 15,000. */
  timeoutMs: integerOption({ ...HEALTH_TIMEOUT_RANGE_MS, fallback: 15_000 }),
  /** How long to repeat the check until the cluster is healthy. The last check may end later. Up to a day; default 0. */
  waitMs: integerOption({ min: 0, max: HEALTH_WAIT_MAX_MS, fallback: 0 }),
  /** Whether warnings, such as stalled groups, low disk space and mixed versions, make the cluster degraded. Default false. */
  strict: booleanOption(false),
  /** Called with the result of each check after which the wait continues. */
  onWaiting: customOption<((health: ClusterHealth) => void) | null>({
    fallback: null,
    allowed: 'a function or null',
    check: (value) => value === null || typeof value === 'function',
  }),
  /** Aborts the call, which then rejects with ABORTED. */
  signal: TIMEOUT_OPTIONS.signal,
} as const

/** The options of `cluster.health`. */
export type ClusterHealthOptions = OptionsInput<typeof CLUSTER_HEALTH_OPTIONS>

export async function checkHealth(
  client: ClientContext,
  options: ClusterHealthOptions,
): Promise<ClusterHealth> {
  const method = 'cluster.health'
  const { timeoutMs, waitMs, strict, onWaiting, signal } = resolveOptions(
    CLUSTER_HEALTH_OPTIONS,
    options,
    method,
  )
  const call = startCall(client, { signal }, method)
  const { clock } = client.environment
  const waitEndMs = clock.monotonicMs() + waitMs
  let refusalEndMs = Number.POSITIVE_INFINITY
  for (;;) {
    const health = assessHealth(await observeCluster(call, timeoutMs), strict)
    const isRefused = health.problems.some(({ code }) => code === 'refused' || code === 'not-authorized')
    refusalEndMs = isRefused
      ? Math.min(refusalEndMs, clock.monotonicMs() + REFUSAL_GRACE_MS)
      : Number.POSITIVE_INFINITY
    const leftMs = Math.min(waitEndMs, refusalEndMs) - clock.monotonicMs()
    if (health.status === 'healthy' || leftMs <= 0) return health
    onWaiting?.(health)
    await call.pause(Math.min(RECHECK_INTERVAL_MS, Math.ceil(leftMs)))
  }
}
