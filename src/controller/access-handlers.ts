// The active controller's handlers for users, ACLs and quotas. The broker that forwarded a request has already authorized it.
//
// This file also keeps SCRAM salts and keys inside the cluster, since they would allow offline password guessing (SEC-36).
import { countWhile } from '../base/collections.ts'
import type { AccessImage, ClusterImage } from '../core/metadata/cluster-image.ts'
import {
  type AccessContext,
  decideAlterQuotas,
  decideAlterUser,
  decideCreateAcls,
  decideDeleteAcls,
  RecentCredentials,
} from '../core/metadata/decisions/decide-access.ts'
import type { Decision, MetadataChangeResponse } from '../core/metadata/decisions/decision.ts'
import { type MetadataRecord, metadataBatchSchema } from '../core/metadata/metadata-records.ts'
import {
  alterQuotas,
  alterUser,
  createAcls,
  deleteAcls,
  describeAcls,
  describeQuotas,
  describeUsers,
} from '../formats/protocol/security.ts'
import { decodeWire, encodeWire } from '../formats/protocol/wire/codec.ts'
import { aclMatcher } from '../model/acls.ts'
import { SECURITY_ENTRIES_PER_PAGE_MAX } from '../model/limits.ts'
import { quotaMatcher, toQuotaValueList } from '../model/quotas.ts'
import { toUserListing } from '../model/users.ts'
import type { ControllerEnvironment } from './controller-context.ts'
import type { HandleWithVoter, Voter } from './voter.ts'

const BROKERS_APPLY_WAIT_MS = 2_000

export function addAccessHandlers(handle: HandleWithVoter): void {
  const pages = new Paginator()
  // Kafka's tools set a password with one request for each SCRAM mechanism. A new credential normally ends that of the other mechanism, so
  // this remembers the first request, whose credential the second must keep.
  const recent = new RecentCredentials()
  handle(describeUsers, async (voter, { body }) => {
    const { entries, next } = pages.page((await readImage(voter, body.timeoutMs)).users, body.after)
    return { body: { entries: entries.map(toUserListing), next } }
  })
  handle(describeAcls, async (voter, { body }) => ({
    body: pages.page((await readImage(voter, body.timeoutMs)).acls, body.after, aclMatcher(body.filter)),
  }))
  handle(describeQuotas, async (voter, { body }) => {
    const { quotas } = await readImage(voter, body.timeoutMs)
    const page = pages.page(quotas, body.after, quotaMatcher(body.filter))
    const entries = page.entries.map(({ entity, values }) => ({ entity, values: toQuotaValueList(values) }))
    return { body: { ...page, entries } }
  })
  handle(alterUser, (voter, { body }) =>
    commitAccessChange(voter, body.timeoutMs, (context) => {
      const nowMs = voter.context.clock.monotonicMs()
      const decision = decideAlterUser(context, body, recent.find(body.name, nowMs))
      if (decision.records.length > 0) recent.onChanged(body, nowMs)
      return decision
    }),
  )
  handle(createAcls, (voter, { body }) =>
    commitAccessChange(voter, body.timeoutMs, (context) => decideCreateAcls(context, body.acls)),
  )
  handle(deleteAcls, (voter, { body }) =>
    commitAccessChange(voter, body.timeoutMs, (context) => decideDeleteAcls(context, body.filters)),
  )
  handle(alterQuotas, (voter, { body }) =>
    commitAccessChange(voter, body.timeoutMs, (context) => decideAlterQuotas(context, body)),
  )
}

/**
 * Reads the metadata through a command without records. `controller.run` passes a command the image with all changes proposed so far, and
 * resolves to its `response` once those are committed.
 */
function readImage({ controller }: Voter, timeoutMs: number): Promise<AccessImage> {
  return controller.run(({ image }) => ({ records: [], response: image }), timeoutMs)
}

/**
 * Commits a change and responds once the unfenced brokers have applied it. Clients treat failed authentication as fatal, so a new user must
 * not connect before the broker knows it. Waiting on the server also covers Kafka's tools.
 */
async function commitAccessChange<Response extends MetadataChangeResponse>(
  { controller, context: { clock, authorizer } }: Voter,
  timeoutMs: number,
  decide: (context: AccessContext) => Decision<Response>,
): Promise<{ readonly body: Response }> {
  const deadlineMs = clock.monotonicMs() + timeoutMs
  const body = await controller.runNonIdempotent((context) => decide({ ...context, authorizer }), timeoutMs)
  // The change is committed. Wait at most half the remaining time, so that a slow broker cannot cause a request timeout.
  const waitMs = Math.min(BROKERS_APPLY_WAIT_MS, Math.max(0, deadlineMs - clock.monotonicMs()) / 2)
  await controller.sessions?.whenAppliedByAllBrokers(body.metadataOffset, waitMs)
  return { body }
}

/** Paginates users, ACLs and quotas by key, so that changes between requests do not cause other entries to be skipped. */
export class Paginator {
  readonly #sortedKeys = new WeakMap<object, readonly string[]>()

  /** `next` is the last key of the page; null on the last page. */
  page<Value>(
    map: ReadonlyMap<string, Value>,
    after: string | null,
    matches: (value: Value) => boolean = () => true,
  ): { readonly entries: readonly Value[]; readonly next: string | null } {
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

const NO_BYTES = new Uint8Array(0)

/** Redacts the SCRAM credentials in a metadata log entry before it is sent to a client. */
export function withoutCredentials(entry: Uint8Array | null): Uint8Array | null {
  const records = entry === null ? [] : decodeWire(metadataBatchSchema, entry)
  return records.some(({ type }) => type === 'user-changed')
    ? encodeWire(metadataBatchSchema, records.map(redact))
    : entry
}

function redact(record: MetadataRecord): MetadataRecord {
  if (record.type !== 'user-changed') return record
  const credentials = record.credentials.map(({ mechanism, iterations }) => ({
    mechanism,
    iterations,
    salt: NO_BYTES,
    storedKey: NO_BYTES,
    serverKey: NO_BYTES,
  }))
  return { ...record, credentials }
}

/**
 * Returns an image listener that makes the directory owner-only once the cluster has users. Until then the permissions stay,
 * since backups may run under another account. Some mounts do not support chmod, so a failure is only logged.
 */
export function restrictDirectoryIfUsersExist(
  { fileSystem, log }: ControllerEnvironment,
  path: string,
): (image: ClusterImage) => void {
  let isAttempted = false
  return ({ users }) => {
    if (isAttempted || users.size === 0) return
    isAttempted = true
    fileSystem.makePrivate?.(path).catch((error: unknown) => {
      log.warn('metadata-not-private', {
        path,
        reason: `${String(error)}. It holds credentials: let only this account read it.`,
      })
    })
  }
}
