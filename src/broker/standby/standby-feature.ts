// Wires up both sides of a standby. On the standby, the `PointKeeper` requests a cut, waits until the logs on its disk have reached it, and
// stores it as the new point. On an ordinary broker, the `CutService` takes those cuts. The `StandbyDialer` connects to silent standbys, to
// learn whether an operator has recovered the cluster on one of them.
//
// This file also serves `describe-standbys`. A standby's report gives the age of its point, and the obstacle that keeps it from advancing.

import { settledWithin } from '../../base/async/settled-within.ts'
import { type ClusterImage, isStandbyNode } from '../../core/metadata/cluster-image.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { describeStandbys } from '../../formats/protocol/standby.ts'
import { advanceStandbyPoint, takeStandbyCut } from '../../formats/protocol/standby-cut.ts'
import { type StandbyReport, unreportedStatus } from '../../model/standby/standby-status.ts'
import type { BrokerFeature } from '../feature/broker-feature.ts'
import { CutService } from './cut-service.ts'
import { PointKeeper, type PointKeeperOptions } from './point-keeper.ts'
import { StandbyDialer } from './standby-dialer.ts'

/** A standby waits only briefly for the controller's view. In a disaster its own status matters most, and no controller will respond. */
const CONTROLLER_WAIT_MS = 1_000
const CONTROLLER_TIMEOUT_MS = 5_000

type Description = ResponseOf<typeof describeStandbys>

export interface StandbyFeatureOptions extends PointKeeperOptions {
  /** The metadata of this node's own controller; null if the node has none. */
  readonly controllerImage: () => ClusterImage | null
}

export interface StandbyFeature extends BrokerFeature {
  readonly keeper: PointKeeper
  /** The metadata on a standby's own disk, while its broker has got none from an active controller; otherwise null. */
  readonly storedImage: () => ClusterImage | null
  describe(request: RequestOf<typeof describeStandbys>): Promise<Description>
}

export function standbyFeature(options: StandbyFeatureOptions): StandbyFeature {
  const keeper = new PointKeeper({ ...options, tasks: options.tasks.child() })
  const cuts = new CutService(options)
  const dialer = new StandbyDialer(options)
  return {
    keeper,
    storedImage: () => storedImageOf(options),
    describe: (request) => describe(options, keeper, request),
    addHandlers(router) {
      router.handle(takeStandbyCut, async ({ body }) => ({ body: await cuts.handle(body) }))
      router.handle(advanceStandbyPoint, async ({ body }) => ({
        body: { obstacle: await keeper.advanceEarly(body.timeoutMs) },
      }))
    },
    onImage() {
      keeper.onImage()
      dialer.onImage()
    },
    memory: () => ({}),
  }
}

/**
 * The metadata of this node's own controller, if the node is a standby and its broker has no metadata yet; otherwise null. After a restart,
 * that controller applies only the entries that it knew to be committed, and those may not include this node's registration. The node then
 * counts as a standby if it has a point on its disk.
 */
function storedImageOf({
  nodeId,
  image,
  controllerImage,
  pointGuard,
}: StandbyFeatureOptions): ClusterImage | null {
  const stored = controllerImage()
  if (stored === null || image().clusterId !== null) return null
  const isStandby =
    isStandbyNode(stored, nodeId) || (!stored.brokers.has(nodeId) && pointGuard.pointAtMs !== null)
  return isStandby ? stored : null
}

/** undefined unless this node is a standby. */
function ownReport(options: StandbyFeatureOptions, keeper: PointKeeper): StandbyReport | undefined {
  if (storedImageOf(options) === null) return keeper.report
  const { pointAtMs } = options.pointGuard
  const ageMs =
    pointAtMs === null ? null : Math.max(0, Math.ceil(options.environment.clock.wallMs() - pointAtMs))
  return { pointAgeMs: ageMs, obstacle: 'The standby has reached no active controller since it started.' }
}

/**
 * An ordinary broker forwards the request to the controller. A standby adds its own report to the controller's view, and lists the standbys
 * as silent if no controller responds in time.
 */
async function describe(
  options: StandbyFeatureOptions,
  keeper: PointKeeper,
  request: RequestOf<typeof describeStandbys>,
): Promise<Description> {
  const { nodeId, controllerChannel, image, environment } = options
  if (ownReport(options, keeper) === undefined)
    return await controllerChannel.request(describeStandbys, request, request)
  const known = (storedImageOf(options) ?? image()).standbys?.nodeIds ?? []
  let description: Description = {
    standbys: [...new Set([...known, nodeId])]
      .sort((a, b) => a - b)
      .map((id) => unreportedStatus(id, 'silent')),
    controllerId: null,
  }
  // Wait only briefly, but give the request a long timeout. A short one could expire just after a slow search for the controller, and a
  // request that times out makes the channel forget its route to the controller, which the heartbeats use too.
  const timeout = { timeoutMs: CONTROLLER_TIMEOUT_MS }
  const forwarded = controllerChannel.request(describeStandbys, timeout, timeout).then((response) => {
    description = response
  })
  await settledWithin(environment.clock, [forwarded], Math.min(request.timeoutMs, CONTROLLER_WAIT_MS))
  const { standbys, controllerId } = description
  const own = ownReport(options, keeper)
  return {
    controllerId,
    standbys: standbys.map((status) =>
      status.nodeId === nodeId && own !== undefined ? { ...status, ...own, reportAgeMs: 0 } : status,
    ),
  }
}
