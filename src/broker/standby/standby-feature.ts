// Standbys, on both sides of the link: an ordinary broker takes cuts, and a standby keeps its point and reports it.

import { settledWithin } from '../../base/async/settled-within.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { describeStandbys } from '../../formats/protocol/standby.ts'
import { takeStandbyCut } from '../../formats/protocol/standby-cut.ts'
import { unreportedStatus } from '../../model/standby/standby-status.ts'
import type { BrokerFeature } from '../feature/broker-feature.ts'
import { CutService } from './cut-service.ts'
import { PointKeeper, type PointKeeperOptions } from './point-keeper.ts'
import { StandbyDialer } from './standby-dialer.ts'

/** In a disaster the standby's own status matters most, and no controller will respond. */
const CONTROLLER_WAIT_MS = 1_000
const CONTROLLER_TIMEOUT_MS = 5_000

type Description = ResponseOf<typeof describeStandbys>

export interface StandbyFeature extends BrokerFeature {
  readonly keeper: PointKeeper
}

export function standbyFeature(options: PointKeeperOptions): StandbyFeature {
  const keeper = new PointKeeper({ ...options, tasks: options.tasks.child() })
  const cuts = new CutService(options)
  const dialer = new StandbyDialer(options)
  return {
    keeper,
    addHandlers(router) {
      router.handle(takeStandbyCut, async ({ body }) => ({ body: await cuts.handle(body) }))
      router.handle(describeStandbys, async ({ body }) => ({ body: await describe(options, keeper, body) }))
    },
    onImage() {
      keeper.onImage()
      dialer.onImage()
    },
    memory: () => ({}),
  }
}

async function describe(
  { nodeId, controllerChannel, image, environment }: PointKeeperOptions,
  keeper: PointKeeper,
  request: RequestOf<typeof describeStandbys>,
): Promise<Description> {
  if (keeper.report === undefined) return await controllerChannel.request(describeStandbys, request, request)
  let description: Description = {
    standbys: image().standbys!.nodeIds.map((id) => unreportedStatus(id, 'silent')),
    controllerId: null,
  }
  // Only the wait is short. The search for a controller outlasts a timeout, and an expired one drops the route of the heartbeats.
  const timeout = { timeoutMs: CONTROLLER_TIMEOUT_MS }
  const forwarded = controllerChannel.request(describeStandbys, timeout, timeout).then((response) => {
    description = response
  })
  await settledWithin(environment.clock, [forwarded], Math.min(request.timeoutMs, CONTROLLER_WAIT_MS))
  const { standbys, controllerId } = description
  const own = keeper.report
  return {
    controllerId,
    standbys: standbys.map((status) =>
      status.nodeId === nodeId && own !== undefined ? { ...status, ...own, reportAgeMs: 0 } : status,
    ),
  }
}
