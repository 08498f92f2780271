// The active controller's handlers for the requests that add, remove, promote and describe standbys (ADR 111), and for the steps that move
// the whole cluster to other nodes (ADR 116).
import type { Clock } from '../base/clock.ts'
import type { Log } from '../base/log.ts'
import type { ClusterImage } from '../core/metadata/cluster-image.ts'
import { decideMoveStep, type MoveFacts, partitionsToCopy } from '../core/metadata/decisions/decide-move.ts'
import { decideStandbyChange } from '../core/metadata/decisions/decide-standby.ts'
import { changeStandby, describeStandbys, moveCluster } from '../formats/protocol/standby.ts'
import type { Router } from '../io/net/router.ts'
import type { NodeId } from '../model/ids.ts'
import type { Voter } from './voter.ts'

export interface StandbyHandlerOptions {
  readonly nodeId: NodeId
  /** The parts of this node's controller role. Throws NOT_CONTROLLER if this node is not a running quorum member. */
  readonly voter: () => Pick<Voter, 'controller' | 'autoJoiner' | 'replicaAdjuster' | 'peers'>
  readonly clock: Clock
  readonly log: Log
}

export function addStandbyHandlers(router: Pick<Router, 'handle'>, options: StandbyHandlerOptions): void {
  const { clock, log } = options
  router.handle(changeStandby, async ({ body: { nodeId, otherNodeIds, change, timeoutMs } }) => {
    const { controller } = options.voter()
    const body = await controller.runNonIdempotent(
      (context) =>
        decideStandbyChange(context, {
          nodeId,
          otherNodeIds,
          change,
          incarnationLiveness: (id) => controller.sessions?.incarnationLiveness(id) ?? 'unknown',
        }),
      timeoutMs,
    )
    log.info('standby-changed', { standbyId: nodeId, otherNodeIds, change })
    return { body }
  })
  // Each request takes one step, such as promoting standbys or moving votes. The client repeats it until the move is done.
  router.handle(moveCluster, async ({ body: { nodeIds, timeoutMs } }) => {
    const { controller } = options.voter()
    await controller.disks.measure(partitionsToCopy(controller.image, nodeIds))
    let records = 0
    const body = await controller.run((context) => {
      const decision = decideMoveStep(context, nodeIds, moveFacts(options, context.image))
      records = decision.records.length
      return decision
    }, timeoutMs)
    if (records > 0) log.info('cluster-move-step', { nodeIds, stage: body.progress.stage, records })
    return { body }
  })
  router.handle(describeStandbys, () => {
    const { controller } = options.voter()
    const { sessions, image } = controller
    if (sessions === null) throw controller.notControllerError()
    const standbys = sessions.standbyReports.describe(image, clock.monotonicMs())
    return { body: { standbys, controllerId: options.nodeId } }
  })
}

/**
 * What a step of the move needs to know beyond the metadata: the state of the quorum, and what the brokers and standbys have reported. It
 * runs within a command, and so on the active controller, which has sessions.
 */
function moveFacts({ voter, clock }: StandbyHandlerOptions, image: ClusterImage): MoveFacts {
  const { controller, autoJoiner, replicaAdjuster } = voter()
  const { standbyReports, health } = controller.sessions!
  return {
    ...replicaAdjuster.facts(image),
    quorum: autoJoiner.observe(),
    standbys: standbyReports.describe(image, clock.monotonicMs()),
    hasReported: (brokerId) => health.hasReported(brokerId),
  }
}
