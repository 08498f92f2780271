// Wires up both sides of a *standby*: a node, usually in another region, that copies every partition and the metadata without being a
// replica, so that the cluster can be recovered on it.
//
// On the standby, the `PointKeeper` requests a *cut*, which is one end offset for each partition, chosen so that no transaction is split.
// It waits until the logs on its disk have reached the cut, and stores it as the new *point*, to which a recovery takes the logs back. On
// an ordinary broker, the `CutService` takes those cuts. The `StandbyDialer` connects to silent standbys, to learn whether an operator has
// recovered the cluster on one of them.
//
// This file also serves `describe-standbys`. A standby's report gives the age of its point, and the obstacle that keeps it from advancing.

import { NEVER, type TaskLoop } from '../../base/async/task-scope.ts'
import { settledWithin } from '../../base/async/waiting.ts'
import { type ClusterImage, isStandbyNode } from '../../core/metadata/cluster-image.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { describeStandbys } from '../../formats/protocol/cluster-admin.ts'
import { clusterMetadata } from '../../formats/protocol/cluster-metadata.ts'
import { advanceStandbyPoint, takeStandbyCut } from '../../formats/protocol/peer/backups.ts'
import type { NodeId } from '../../model/ids.ts'
import { type StandbyReport, unreportedStatus } from '../../model/standby/standby-status.ts'
import type { BrokerFeature, FeatureContext } from '../feature/broker-feature.ts'
import { CutService } from './cut-service.ts'
import { PointKeeper } from './point-keeper.ts'

/** A standby waits only briefly for the controller's view. In a disaster its own status matters most, and no controller will respond. */
const CONTROLLER_WAIT_MS = 1_000
const CONTROLLER_TIMEOUT_MS = 5_000

type Description = ResponseOf<typeof describeStandbys>

export interface StandbyFeature extends BrokerFeature {
  readonly keeper: PointKeeper
  /** The metadata on a standby's own disk, while its broker has got none from an active controller; otherwise null. */
  readonly storedImage: () => ClusterImage | null
  describe(request: RequestOf<typeof describeStandbys>): Promise<Description>
}

export function standbyFeature(context: FeatureContext): StandbyFeature {
  const keeper = new PointKeeper({ ...context, tasks: context.tasks.child() })
  const cuts = new CutService(context)
  const dialer = new StandbyDialer(context)
  return {
    keeper,
    storedImage: () => storedImageOf(context),
    describe: (request) => describe(context, keeper, request),
    addHandlers(router) {
      router.handle(takeStandbyCut, async ({ body }) => ({ body: await cuts.handle(body) }))
      // Makes this standby take its next point early, and waits for it. The obstacle is null unless that takes longer than the timeout.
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
function storedImageOf({ nodeId, image, controllerImage, pointGuard }: FeatureContext): ClusterImage | null {
  const stored = controllerImage()
  if (stored === null || image().clusterId !== null) return null
  const isStandby =
    isStandbyNode(stored, nodeId) || (!stored.brokers.has(nodeId) && pointGuard.pointAtMs !== null)
  return isStandby ? stored : null
}

/** undefined unless this node is a standby. */
function ownReport(context: FeatureContext, keeper: PointKeeper): StandbyReport | undefined {
  if (storedImageOf(context) === null) return keeper.report
  // The standby has restarted without a controller, so the report is built from the wall time of the point on its disk.
  const { pointAtMs } = context.pointGuard
  const ageMs =
    pointAtMs === null ? null : Math.max(0, Math.ceil(context.environment.clock.wallMs() - pointAtMs))
  return { pointAgeMs: ageMs, obstacle: 'The standby has reached no active controller since it started.' }
}

/**
 * An ordinary broker forwards the request to the controller. A standby adds its own report to the controller's view, and lists the standbys
 * as silent if no controller responds in time.
 */
async function describe(
  context: FeatureContext,
  keeper: PointKeeper,
  request: RequestOf<typeof describeStandbys>,
): Promise<Description> {
  const { nodeId, controllerChannel, image, environment } = context
  // The request is passed twice, as the body and as the options, because its `timeoutMs` also limits the forwarding.
  if (ownReport(context, keeper) === undefined)
    return await controllerChannel.request(describeStandbys, request, request)
  const known = (storedImageOf(context) ?? image()).standbys?.nodeIds ?? []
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
  const own = ownReport(context, keeper)
  return {
    controllerId,
    standbys: standbys.map((status) =>
      status.nodeId === nodeId && own !== undefined ? { ...status, ...own, reportAgeMs: 0 } : status,
    ),
  }
}

/** About this long after a link heals, both regions may still take writes. */
const DIAL_INTERVAL_MS = 2_000
const DIAL_TIMEOUT_MS = 5_000

/**
 * Dials the standbys that have fallen silent. While the link was down, an operator may have recovered the cluster on one of them, and this
 * node must then exit. A node learns of a recovery only on a connection that it has opened itself (ADR 68).
 */
class StandbyDialer {
  readonly #context: FeatureContext
  readonly #loop: TaskLoop
  #isActive = false

  constructor(context: FeatureContext) {
    this.#context = context
    this.#loop = context.tasks.whenWoken({ name: 'standby-dial', onError: 'fatal' }, () => this.#dialAll())
  }

  onImage(): void {
    if (!this.#isActive && this.#silentStandbys().length > 0) this.#loop.wake()
  }

  async #dialAll(): Promise<number> {
    const { peers } = this.#context
    const standbys = this.#silentStandbys()
    this.#isActive = standbys.length > 0
    // Only the handshake matters. The request makes a connection that has died silently show itself.
    await Promise.allSettled(
      standbys.map((id) =>
        peers.toBroker(id, clusterMetadata, { topics: [] }, { timeoutMs: DIAL_TIMEOUT_MS }),
      ),
    )
    return this.#isActive ? DIAL_INTERVAL_MS : NEVER
  }

  #silentStandbys(): readonly NodeId[] {
    const image = this.#context.image()
    if (isStandbyNode(image, this.#context.nodeId)) return []
    return image.standbys?.nodeIds.filter((id) => image.brokers.get(id)?.fenced === true) ?? []
  }
}
