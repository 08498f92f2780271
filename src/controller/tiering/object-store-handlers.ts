import { decideBindStore } from '../../metadata/tiering/decide-bind-store.ts'
import { decideClaim } from '../../metadata/tiering/decide-store-ownership.ts'
import type { Router } from '../../net/router.ts'
import { bindObjectStore } from '../../protocol/tiering/object-store.ts'
import { claimObjectStore } from '../../protocol/tiering/store-ownership.ts'
import type { TieringHandlerOptions } from './command-runner.ts'

export function addObjectStoreHandlers(
  router: Pick<Router, 'handle'>,
  { controller }: TieringHandlerOptions,
): void {
  router.handle(bindObjectStore, async ({ body }) => ({
    body: await controller().run((context) => decideBindStore(context, body)),
  }))
  router.handle(claimObjectStore, async ({ body }) => ({
    body: await controller().run((context) => decideClaim(context, body.change)),
  }))
}
