// Handlers for user, ACL and quota requests. The broker that forwarded the request has already authorized it.
import type { Clock } from '../base/clock.ts'
import { countWhile } from '../base/count-while.ts'
import type { AccessImage } from '../core/metadata/cluster-image.ts'
import {
  type AccessContext,
  type AuthorizerConfig,
  decideAlterQuotas,
  decideAlterUser,
  decideCreateAcls,
  decideDeleteAcls,
  RecentCredentials,
} from '../core/metadata/decisions/decide-access.ts'
import type { Decision, MetadataChangeResponse } from '../core/metadata/decisions/decision.ts'
import {
  alterQuotas,
  alterUser,
  createAcls,
  deleteAcls,
  describeAcls,
  describeQuotas,
  describeUsers,
} from '../formats/protocol/security/access-admin.ts'
import type { Router } from '../io/net/router.ts'
import { aclMatcher } from '../model/acl-filter.ts'
import { SECURITY_ENTRIES_PER_PAGE_MAX } from '../model/limits.ts'
import { quotaMatcher, toQuotaValueList } from '../model/quotas.ts'
import { toUserListing } from '../model/users.ts'
import type { Controller } from './controller.ts'

const BROKERS_APPLY_WAIT_MS = 2_000

interface AccessHandlerOptions {
  /** Throws NOT_CONTROLLER if this node is not a running quorum member. */
  readonly controller: () => Controller
  readonly clock: Clock
  readonly authorizer: AuthorizerConfig
}

interface WithTimeout {
  readonly timeoutMs: number
}

export function addAccessHandlers(router: Pick<Router, 'handle'>, options: AccessHandlerOptions): void {
  const pages = new Paginator()
  const recent = new RecentCredentials()
  router.handle(describeUsers, async ({ body }) => {
    const { entries, next } = pages.page((await readImage(options, body)).users, body.after)
    return { body: { entries: entries.map(toUserListing), next } }
  })
  router.handle(describeAcls, async ({ body }) => ({
    body: pages.page((await readImage(options, body)).acls, body.after, aclMatcher(body.filter)),
  }))
  router.handle(describeQuotas, async ({ body }) => {
    const page = pages.page((await readImage(options, body)).quotas, body.after, quotaMatcher(body.filter))
    const entries = page.entries.map(({ entity, values }) => ({ entity, values: toQuotaValueList(values) }))
    return { body: { ...page, entries } }
  })
  router.handle(alterUser, ({ body }) =>
    commitAccessChange(options, body, (context) => {
      const nowMs = options.clock.monotonicMs()
      const decision = decideAlterUser(context, body, recent.find(body.name, nowMs))
      if (decision.records.length > 0) recent.onChanged(body, nowMs)
      return decision
    }),
  )
  router.handle(createAcls, ({ body }) =>
    commitAccessChange(options, body, (context) => decideCreateAcls(context, body.acls)),
  )
  router.handle(deleteAcls, ({ body }) =>
    commitAccessChange(options, body, (context) => decideDeleteAcls(context, body.filters)),
  )
  router.handle(alterQuotas, ({ body }) =>
    commitAccessChange(options, body, (context) => decideAlterQuotas(context, body)),
  )
}

function readImage({ controller }: AccessHandlerOptions, { timeoutMs }: WithTimeout): Promise<AccessImage> {
  return controller().run(({ image }) => ({ records: [], response: image }), timeoutMs)
}

/**
 * Commits a change and responds once the unfenced brokers have applied it. Clients treat failed authentication as fatal, so a new
 * user must not connect before the broker knows it. Waiting on the server also covers Kafka's tools.
 */
async function commitAccessChange<Response extends MetadataChangeResponse>(
  { controller: current, clock, authorizer }: AccessHandlerOptions,
  { timeoutMs }: WithTimeout,
  decide: (context: AccessContext) => Decision<Response>,
): Promise<{ readonly body: Response }> {
  const controller = current()
  const deadlineMs = clock.monotonicMs() + timeoutMs
  const body = await controller.runNonIdempotent((context) => decide({ ...context, authorizer }), timeoutMs)
  // The change is committed. Wait at most half the remaining time, so that a slow broker cannot cause a request timeout.
  const waitMs = Math.min(BROKERS_APPLY_WAIT_MS, Math.max(0, deadlineMs - clock.monotonicMs()) / 2)
  await controller.sessions?.whenAppliedByAllBrokers(body.metadataOffset, waitMs)
  return { body }
}

interface Page<Value> {
  readonly entries: readonly Value[]
  /** The last key of this page; null on the last page. */
  readonly next: string | null
}

/** Paginates users, ACLs and quotas by key, so that changes between requests do not cause other entries to be skipped. */
export class Paginator {
  readonly #sortedKeys = new WeakMap<object, readonly string[]>()

  page<Value>(
    map: ReadonlyMap<string, Value>,
    after: string | null,
    matches: (value: Value) => boolean = () => true,
  ): Page<Value> {
    const keys = this.#sortedKeys.get(map) ?? [...map.keys()].sort()
    this.#sortedKeys.set(map, keys)
    const entries: Value[] = []
    let at = after === null ? 0 : countWhile(keys.length, (i) => keys[i]! <= after)
    for (; at < keys.length && entries.length < SECURITY_ENTRIES_PER_PAGE_MAX; at++) {
      const value = map.get(keys[at]!)!
      if (matches(value)) entries.push(value)
    }
    return { entries, next: at < keys.length ? keys[at - 1]! : null }
  }
}
