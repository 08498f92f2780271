import type { Clock } from '../base/clock.ts'
import type { Log } from '../base/log.ts'
import { decideStandbyChange } from '../core/metadata/decisions/decide-standby.ts'
import { changeStandby, describeStandbys } from '../formats/protocol/standby.ts'
import type { Router } from '../io/net/router.ts'
import type { NodeId } from '../model/ids.ts'
import type { Controller } from './controller.ts'

export interface StandbyHandlerOptions {
  readonly nodeId: NodeId
  /** Throws NOT_CONTROLLER if this node is not a running quorum member. */
  readonly controller: () => Controller
  readonly clock: Clock
  readonly log: Log
}

export function addStandbyHandlers(router: Pick<Router, 'handle'>, options: StandbyHandlerOptions): void {
  const { clock, log } = options
  router.handle(changeStandby, async ({ body: { nodeId, change, timeoutMs } }) => {
    const controller = options.controller()
    const body = await controller.runNonIdempotent(
      (context) =>
        decideStandbyChange(context, {
          nodeId,
          change,
          incarnationLiveness: (id) => controller.sessions?.incarnationLiveness(id) ?? 'unknown',
        }),
      timeoutMs,
    )
    log.info('standby-changed', { standbyId: nodeId, change })
    return { body }
  })
  router.handle(describeStandbys, () => {
    const controller = options.controller()
    const { sessions, image } = controller
    if (sessions === null) throw controller.notControllerError()
    const standbys = sessions.standbyReports.describe(image, clock.monotonicMs())
    return { body: { standbys, controllerId: options.nodeId } }
  })
}
