import type { MoveProgress } from '../../model/standby/move-progress.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { startCall } from './admin-call.ts'
import type { TimeoutOptions } from './admin-options.ts'
import { type BalanceOptions, balanceCluster } from './balance/balance-cluster.ts'
import { balancePlan } from './balance/balance-plan.ts'
import type { BalancePlan, BalanceResult } from './balance/balance-types.ts'
import { readBalanceInput } from './balance/read-balance-input.ts'
import { finalizeCluster } from './finalize-upgrade.ts'
import { type ClusterHealthOptions, checkHealth } from './health/check-health.ts'
import type { ClusterHealth } from './health/health-report.ts'
import { type MoveToOptions, moveTo } from './move-cluster.ts'

/**
 * Checks, balances, moves and finalizes the cluster as a whole: `client.admin.cluster`.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const { status, problems } = await client.admin.cluster.health({ waitMs: 60_000 })
 * for (const { message, advice } of problems) console.log(`${status}: ${message}. ${advice}`)
 *
 * if (status === 'healthy') await client.admin.cluster.balance({ throttleBytesPerSecond: 50 * 1024 * 1024 })
 * ```
 */
export class ClusterAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Lists the problems of the cluster, from its quorum to its queues and backups, each with its cause and remedy. The result reflects every stop
   * and restart before the call, so `healthy` can gate a rolling restart. A cluster that cannot be reached is `unknown`, not an
   * error. The client needs `describe` on the cluster, on all topics and on all groups.
   * @throws VltavaError INVALID_ARGUMENT
   */
  health(options: ClusterHealthOptions = {}): Promise<ClusterHealth> {
    return checkHealth(this.#context, options)
  }

  /**
   * Finalizes an upgrade: the cluster starts to use the formats of its release, and can no longer be rolled back. It changes
   * nothing in a cluster that is finalized already. The client needs `alter` on the cluster.
   * @returns the metadata version that a node must support from now on
   * @throws VltavaError UNSUPPORTED_VERSION while some nodes are upgraded and one is not. If that node is the active
   * controller, it has finalized its own release, and the error is not `definite`. INVALID_ARGUMENT
   */
  async finalize(options: TimeoutOptions = {}): Promise<{ readonly metadataVersion: number }> {
    return await startCall(this.#context, options, 'cluster.finalize').run(finalizeCluster)
  }

  /**
   * Returns what `balance` would do now, and changes nothing.
   * @throws VltavaError TOPIC_AUTHORIZATION_FAILED if ACLs hide a topic; CONNECTION_FAILED or REQUEST_TIMED_OUT if a broker that is
   * not fenced does not respond; INVALID_ARGUMENT
   */
  async planBalance(options: TimeoutOptions = {}): Promise<BalancePlan> {
    const call = startCall(this.#context, options, 'cluster.planBalance')
    return balancePlan(await readBalanceInput(call))
  }

  /**
   * Spreads the replicas evenly over the brokers by size and count, for each topic and in total, and the replicas of each partition over
   * racks and hosts. Then it spreads the preferred leaders, and elects them. It first waits for reassignments in progress, and resolves
   * when all its own have ended. An interrupted call can be repeated.
   * @throws VltavaError the errors of `planBalance`; REASSIGNMENT_IN_PROGRESS if the moves wait a minute for a broker that is down
   */
  balance(options: BalanceOptions = {}): Promise<BalanceResult> {
    return balanceCluster(this.#context, options)
  }

  /**
   * Moves all replicas, leaders and votes to these nodes, and makes the other nodes standbys, which keep their logs. Standbys among
   * the nodes are promoted. It resolves when the former nodes that run have a consistent point. An interrupted call leaves a
   * working cluster, and can be repeated. The client needs `alter` on the cluster.
   * @throws VltavaError before any change, or if the obstacle lasts for a minute later on: VOTER_NOT_READY if a node is stopped, runs
   * no controller, or is a standby without a recent point; LEADER_NOT_AVAILABLE if a partition is offline; REASSIGNMENT_IN_PROGRESS.
   * At once: INVALID_REQUEST for an unknown node or an exceeded limit, INVALID_ARGUMENT
   */
  moveTo(options: MoveToOptions): Promise<MoveProgress> {
    return moveTo(this.#context, options)
  }
}
