// The active controller's handlers for restores from a backup. A broker runs the restore, and sends each of its changes here to be
// committed to the metadata.
//
// Restored records are *in place* if they are read from the object store, without a copy on the replicas. `changeInPlaceHistory` starts,
// stops or ends their download to the replicas. `expectedBrokers` are the brokers that may still register after a start of the cluster,
// which matters for placing the restored partitions.
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { BrokersExpectedToRegister } from '../../core/metadata/decisions/decide-topics.ts'
import { decideRestoreChange } from '../../core/metadata/object-storage/decide-restore.ts'
import { decideInPlaceChange } from '../../core/metadata/object-storage/in-place-history.ts'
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
