// Serves `vltava store take-over`. A cluster that seems to be a copy of another may not write to their common prefix in the object store.
// With this command, an operator first sees what a takeover would mean, and then makes this cluster the owner (ADR 70).
import { ownershipOf } from '../../../core/metadata/object-storage/decide-store-ownership.ts'
import {
  planStoreTakeover,
  type StoreTakeoverReport,
  takeOverStore,
} from '../../../formats/protocol/object-storage/store-ownership.ts'
import type { ObjectStore } from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import { ACTIONS } from '../../../security/acl/actions.ts'
import { type AuthorizingRouter, perRequest } from '../../../security/acl/native-policy.ts'
import type { FeatureContext } from '../../feature/broker-feature.ts'
import { PolledCalls } from '../../feature/polled-calls.ts'
import type { PrefixOwnership } from '../ownership/prefix-ownership.ts'
import type { ObjectStores } from '../reads/object-stores.ts'
import type { StoreProbe } from '../tiering/store-probe.ts'
import { compareWithStore } from './takeover-plan.ts'

/** The plans that a broker works on at once. Each lists the whole prefix. */
const PLANS_MAX = 2

export interface TakeoverContext extends FeatureContext {
  readonly stores: Pick<ObjectStores, 'own'>
  /** Checks that the store is usable. Its `ownership` reads and writes the claims, the objects that say which cluster owns the prefix. */
  readonly probe: StoreProbe
}

export function addTakeoverHandlers(router: AuthorizingRouter, context: TakeoverContext): void {
  const plans = new PolledCalls<StoreTakeoverReport>(context, 'takeover-plan', PLANS_MAX)
  router.handle(planStoreTakeover, perRequest(ACTIONS.alterCluster), async ({ body }) => ({
    body: { result: await plans.poll(body, () => plan(context)) },
  }))
  router.handle(takeOverStore, perRequest(ACTIONS.alterCluster), async ({ body }) => {
    const { ownership, refusal } = await inspect(context)
    // Take over only if that changes something, so that a repeated request has no effect. For the owner, the one possible change is to give
    // up the unknown objects, which the metadata does not name and which are spared while `keepId` is set.
    if (refusal !== null || (body.deletesUnknown && ownershipOf(context.image()).keepId !== null))
      await ownership.takeOver(body.deletesUnknown ? 'delete' : 'keep')
    return { body: {} }
  })
}

async function plan(context: TakeoverContext): Promise<StoreTakeoverReport> {
  const { store, refusal } = await inspect(context)
  const { cpu } = context.environment
  return { refusal, ...(await compareWithStore({ store, cpu, image: context.image() })) }
}

/** Finds out who owns the prefix. `refusal` says why this cluster does not; it is null if this cluster is the owner. */
async function inspect({ stores, probe, freshImage }: TakeoverContext): Promise<{
  readonly store: ObjectStore
  readonly ownership: PrefixOwnership
  readonly refusal: string | null
}> {
  const { ownership } = probe
  if (stores.own === null || ownership === null) throw new VltavaError('INVALID_CONFIG', probe.problem!)
  await freshImage()
  await probe.requireRightStore(stores.own)
  const refusal = (await ownership.inspect()) === null ? ownership.refusal!.message : null
  return { store: stores.own, ownership, refusal }
}
