// `cluster.moveTo` moves all replicas, leaders and votes of a running cluster to a given set of nodes, usually standbys in another region,
// and makes the other nodes standbys (ADR 116). The active controller works out each next *step* from the metadata, and this loop only asks
// for one step after another. It keeps no state, so an interrupted move can simply be repeated. An *obstacle* is a refusal of a step that
// may end by itself, so the loop waits for a while before it gives up.
//
// A *standby* copies the whole cluster without being a replica or a voter. A recovery on it returns to its *consistent point*.
import { moveCluster, transferController } from '../../formats/protocol/cluster-admin.ts'
import { type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { VOTERS_MAX } from '../../model/limits.ts'
import type { MoveProgress } from '../../model/standby/move-progress.ts'
import { type Call, CONTROLLER, type Route } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { requireObject, resolveOptions } from '../common/options.ts'
import { listenerOption, startCall, TIMEOUT_OPTIONS, type TimeoutOptions } from './admin-call.ts'
import { requireNodeIds } from './standby-admin.ts'

const METHOD = 'cluster.moveTo'
/**
 * The pause between steps. It is short, because once a partition's new replicas have caught up, its writes wait for both regions until the
 * next step.
 */
const PAUSE_MS = 50
/** After this long without progress, the pause grows to LONG_PAUSE_MS, because each step makes the controller read all partitions. */
const LONG_WAIT_MS = 5_000
const LONG_PAUSE_MS = 250
/** How long an obstacle may last before the first step. A new active controller needs a moment to hear from every node. */
const OBSTACLE_AT_START_MAX_MS = 5_000
/** How long an obstacle may last once a step has succeeded. The restart of a node takes less than that. */
const OBSTACLE_MAX_MS = 60_000

/** The refusals of a step that may end by themselves. */
const OBSTACLES: readonly ErrorName[] = [
  'VOTER_NOT_READY',
  'LEADER_NOT_AVAILABLE',
  'REASSIGNMENT_IN_PROGRESS',
  'QUORUM_AT_RISK',
]

const ROUTE: Route = {
  ...CONTROLLER,
  retryPolicy: {
    mayRetry: (error) => !OBSTACLES.includes(error.code) && CONTROLLER.retryPolicy!.mayRetry!(error),
  },
}

/** The options of `cluster.moveTo`. The timeout applies to each request, and the call itself has none. */
export interface MoveToOptions extends TimeoutOptions {
  /** The 1 to 9 nodes that are to have all replicas and votes. Each is a standby with a consistent point, or an ordinary node. */
  readonly nodeIds: readonly NodeId[]
  /** Called after each step, several times a second. */
  readonly onProgress?: ((progress: MoveProgress) => void) | null
}

const MOVE_OPTIONS = {
  ...TIMEOUT_OPTIONS,
  onProgress: listenerOption<MoveProgress>(),
} as const

export async function moveTo(context: ClientContext, options: MoveToOptions): Promise<MoveProgress> {
  const { nodeIds, ...rest } = requireObject(options, METHOD)
  const { onProgress, ...limits } = resolveOptions(MOVE_OPTIONS, rest, METHOD)
  requireNodeIds(nodeIds, VOTERS_MAX, METHOD)
  const { clock } = context.environment
  return await startCall(context, limits, METHOD).run(async (call) => {
    let latest: MoveProgress | null = null
    // When a step last succeeded, and when one last did so without having to wait for anything.
    let steppedAtMs = clock.monotonicMs()
    let advancedAtMs = steppedAtMs
    for (;;) {
      const outcome = await step(call, nodeIds)
      const nowMs = clock.monotonicMs()
      if (outcome instanceof VltavaError) {
        if (nowMs - steppedAtMs >= (latest === null ? OBSTACLE_AT_START_MAX_MS : OBSTACLE_MAX_MS))
          throw outcome
        if (latest !== null) onProgress?.({ ...latest, waitingFor: outcome.message })
      } else {
        latest = outcome
        steppedAtMs = nowMs
        onProgress?.(outcome)
        if (outcome.stage === 'done') return outcome
        if (outcome.waitingFor === null) {
          advancedAtMs = nowMs
          continue
        }
        // In this last stage, replicas and votes have moved, and the former nodes only have yet to store their first point as standbys.
        if (outcome.stage === 'points' && nowMs - advancedAtMs >= OBSTACLE_MAX_MS)
          throw new VltavaError(
            'VOTER_NOT_READY',
            `The cluster has moved, but a former node is no usable standby. ${outcome.waitingFor}`,
          )
      }
      await call.pause(nowMs - advancedAtMs < LONG_WAIT_MS ? PAUSE_MS : LONG_PAUSE_MS)
    }
  })
}

/** Resolves to the progress, or to an obstacle. */
async function step(call: Call, nodeIds: readonly NodeId[]): Promise<MoveProgress | VltavaError> {
  try {
    const { progress, nextControllerId } = await call.renewed().send(moveCluster, { nodeIds }, ROUTE)
    if (nextControllerId !== null)
      await call.renewed().send(transferController, { nodeId: nextControllerId }, ROUTE)
    return progress
  } catch (thrown) {
    const error = toVltavaError(thrown)
    // ELECTION_NOT_NEEDED means that an election, or an earlier attempt, has already made that node the active controller.
    if (OBSTACLES.includes(error.code) || error.code === 'ELECTION_NOT_NEEDED') return error
    throw error
  }
}
