// `client.admin.cluster`: calls that concern the cluster as a whole, such as finalizing an upgrade.
import { VERSION } from '../../base/version.ts'
import { finalizeUpgrade } from '../../formats/protocol/cluster-admin.ts'
import { surveyBroker } from '../../formats/protocol/surveys.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { METADATA_VERSION } from '../../model/metadata-format-changes.ts'
import type { MoveProgress } from '../../model/standby/move-progress.ts'
import { type Call, CONTROLLER, fetchMetadata } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { queryBroker, startCall, type TimeoutOptions } from './admin-call.ts'
import {
  type BalanceOptions,
  type BalanceResult,
  balanceCluster,
  readBalanceInput,
} from './balance/balance-cluster.ts'
import { type BalancePlan, balancePlan } from './balance/balance-plan.ts'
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

const SURVEY_TIMEOUT_MS = 5_000

/** The release of each broker, such as `0.6.0`; null if it did not report one. */
type Releases = ReadonlyMap<NodeId, string | null>

/**
 * The active controller finalizes the release that it runs itself. A controller that is not upgraded yet cannot know of a later release, so
 * it reports success in the middle of an upgrade. If the resulting metadata version is below the client's own, the client therefore asks
 * the brokers for their releases, and throws if the upgrade is still in progress.
 */
async function finalizeCluster(call: Call): Promise<{ readonly metadataVersion: number }> {
  const { metadataVersion } = await call.send(finalizeUpgrade, {}, CONTROLLER)
  if (metadataVersion >= METADATA_VERSION) return { metadataVersion }
  const { brokers, controllerId } = await fetchMetadata(call, [])
  const survey = call.renewed(Math.min(SURVEY_TIMEOUT_MS, call.remainingMs))
  const releases = await Promise.all(
    brokers.map(async (broker) => {
      const stats = await queryBroker(survey, broker, surveyBroker, {})
      const software = stats instanceof VltavaError ? '' : stats.software
      return [broker.brokerId, /^vltava\/(\d+\.\d+\.\d+)/.exec(software)?.[1] ?? null] as const
    }),
  )
  const remedy = unfinishedUpgradeRemedy(new Map(releases), controllerId, VERSION)
  if (remedy === null) return { metadataVersion }
  const detail = `The upgrade is not finalized. The active controller is not upgraded yet, and has finalized only its own release, at metadata version ${metadataVersion}. ${remedy}`
  throw new VltavaError('UNSUPPORTED_VERSION', detail, { definite: false })
}

/**
 * Tells the operator which nodes to upgrade before finalizing again. The active controller must be known to run a release before
 * `clientRelease`.
 * @returns null if no broker is known to run a later release than the other brokers or than the controller
 */
export function unfinishedUpgradeRemedy(
  releases: Releases,
  controllerId: NodeId | null,
  clientRelease: string,
): string | null {
  const known = [...new Set(releases.values())].filter((one) => one !== null).sort(compareReleases)
  const newest = known.at(-1)
  // If all brokers run the same release before the client's, no upgrade is in progress, and the client is merely newer than the cluster.
  if (newest === undefined || (known.length === 1 && compareReleases(newest, clientRelease) < 0)) return null
  const brokersWith = (test: (release: string | null) => boolean): NodeId[] =>
    [...releases].flatMap(([id, release]) => (test(release) ? id : []))
  const old = brokersWith((release) => release !== null && release !== newest)
  // The controller is known to be behind, so list it even if it is no broker, or has not reported its release.
  if (controllerId !== null && !releases.get(controllerId)) old.push(controllerId)
  const unknown = brokersWith((release) => release === null).filter((id) => !old.includes(id))
  const list = (ids: readonly NodeId[]): string => ids.toSorted((a, b) => a - b).join(', ')
  return [
    ...(old.length > 0 ? [`First start these nodes with release ${newest}: ${list(old)}.`] : []),
    ...(unknown.length > 0 ? [`These brokers did not report their release: ${list(unknown)}.`] : []),
    `Finalize again when every broker and controller runs release ${newest}.`,
  ].join(' ')
}

function compareReleases(a: string, b: string): number {
  const [left, right] = [a, b].map((release) => release.split('.').map((part) => Number.parseInt(part, 10)))
  return left!.map((part, i) => part - right![i]!).find((difference) => difference !== 0) ?? 0
}
