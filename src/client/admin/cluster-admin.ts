import type { ClientContext } from '../cluster/client-context.ts'
import { type ClusterHealthOptions, checkHealth } from './health/check-health.ts'
import type { ClusterHealth } from './health/health-report.ts'

/**
 * Checks the cluster as a whole: `client.admin.cluster`.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const { status, problems } = await client.admin.cluster.health({ waitMs: 60_000 })
 * for (const { message, advice } of problems) console.log(`${status}: ${message}. ${advice}`)
 * ```
 */
export class ClusterAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Checks the quorum, the brokers, the partitions, the disks, the versions and the consumer groups. The result reflects every stop
   * and restart before the call, so `healthy` can gate a rolling restart. A cluster that cannot be reached is `unknown`, not an
   * error. The client needs `describe` on the cluster, on all topics and on all groups.
   * @throws VltavaError INVALID_ARGUMENT
   */
  health(options: ClusterHealthOptions = {}): Promise<ClusterHealth> {
    return checkHealth(this.#context, options)
  }
}
