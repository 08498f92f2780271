import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { BrokersExpectedToRegister } from '../../metadata/placement/awaited-brokers.ts'
import { decideRestoreChange } from '../../metadata/tiering/decide-restore.ts'
import { decideInPlaceChange } from '../../metadata/tiering/in-place-history.ts'
import type { Router } from '../../net/router.ts'
import { changeInPlaceHistory, changeRestore } from '../../protocol/tiering/restore-apis.ts'
import type { TieringHandlerOptions } from './command-runner.ts'

export function addRestoreHandlers(
  router: Pick<Router, 'handle'>,
  { controller, random, authorizer }: TieringHandlerOptions,
  expectedBrokers: (image: ClusterImage) => BrokersExpectedToRegister,
): void {
  router.handle(changeRestore, async ({ body }) => ({
    body: await controller().run((context) =>
      decideRestoreChange(
        { ...context, random, authorizer, expectedBrokers: expectedBrokers(context.image) },
        body,
      ),
    ),
  }))
  router.handle(changeInPlaceHistory, async ({ body }) => ({
    body: await controller().run((context) => decideInPlaceChange(context, body.change)),
  }))
}
