import { decideBindStore, decideClaim } from '../../core/metadata/object-storage/decide-store-ownership.ts'
import { bindObjectStore } from '../../formats/protocol/object-storage/object-store.ts'
import { claimObjectStore } from '../../formats/protocol/object-storage/store-ownership.ts'
import type { Router } from '../../io/net/router.ts'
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
