import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import { decideRestoreChange } from '../../core/metadata/object-storage/decide-restore.ts'
import { decideInPlaceChange } from '../../core/metadata/object-storage/in-place-history.ts'
import type { BrokersExpectedToRegister } from '../../core/metadata/placement/awaited-brokers.ts'
import { changeInPlaceHistory, changeRestore } from '../../formats/protocol/object-storage/restore-apis.ts'
import type { Router } from '../../io/net/router.ts'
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
