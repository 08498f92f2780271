// The ACL checks of the native APIs that read or write records by key: `fetch`, `read`, `append` and `get-keys`. A login token can have a
// `topic-key` scope, which grants only certain keys of a topic. These APIs are the only way for such a token to reach records, so their
// checks cover each requested key (KEY-17).
//
// A *policy* wraps the handler of one API. It checks the request, and calls `serve` to run the handler. For `append` and `get-keys`, it
// passes on only the allowed keys, and merges an error for each denied key into the response. An *item* of an append is one batch with one
// key.
import { concatBytes } from '../../base/bytes.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { WireError } from '../../formats/protocol/error-schema.ts'
import { fetch, read } from '../../formats/protocol/fetch.ts'
import { append, getKeys } from '../../formats/protocol/keys/key-apis.ts'
import type { TopicId } from '../../model/ids.ts'
import { ACTIONS } from './actions.ts'
import {
  type AuthorizedEntries,
  type Policy,
  policy,
  splitAuthorized,
  throwIfDenied,
} from './native-policy.ts'
import type { KeyAccess, Permissions } from './permissions.ts'

type ItemResult = ResponseOf<typeof append>['partitions'][number]['items'][number]

const REFUSED_ITEM: Readonly<Omit<ItemResult, 'error'>> = {
  outcome: 'refused',
  baseOffset: 0,
  nextOffset: 0,
  leaderEpoch: -1,
  timestampMs: -1,
  isFinal: false,
}

const UNREAD_PARTITION = { verdicts: [], committed: { offset: 0, leaderEpoch: -1 }, keys: [] } as const

interface TopicEntry {
  readonly topicId: TopicId
}

export const KEY_SCOPE_POLICIES: readonly Policy[] = [
  policy(fetch, ACTIONS.fetch, ({ body: { keys, partitions }, permissions, serve }) => {
    // A partition stays in its fetch session across requests, so the handler authorizes it before each log read (SEC-28).
    if (keys === undefined) return serve()
    const topicIds = new Set(partitions.map(({ topicId }) => topicId))
    return checkBeforeAndAfter(serve, () => {
      for (const topicId of topicIds) requireKeys(permissions.keyAccess('read', topicId), keys)
    })
  }),
  policy(read, ACTIONS.pointRead, ({ body, check, permissions, serve }) =>
    checkBeforeAndAfter(serve, () => {
      // A read of no records only waits for a consistency token.
      if (body.keys === undefined && body.limit > 0) throwIfDenied(check(body))
      else requireKeys(permissions.keyAccess('read', body.topicId), body.keys ?? [])
    }),
  ),
  policy(append, ACTIONS.produce, async ({ body, payload, permissions, serve }) => {
    const accessOf = accessByTopic(permissions, 'write')
    const denials = body.partitions.map((entry) => entry.items.map(({ key }) => accessOf(entry).check(key)))
    const { allowed, merge } = allowedPartitions(body.partitions, accessOf, denials)
    if (allowed.length === denials.length && denials.flat().every((denial) => denial === null))
      return await serve()
    let end = 0
    const batches = body.partitions.flatMap(({ items }, i) =>
      items.flatMap(({ batchBytes }, j) => {
        end += batchBytes
        return denials[i]![j] === null ? [payload.subarray(end - batchBytes, end)] : []
      }),
    )
    const partitions = allowed.map((entry) => ({
      ...entry,
      items: entry.items.filter(({ key }) => accessOf(entry).check(key) === null),
    }))
    const served = await serve({ ...body, partitions }, concatBytes(batches))
    const results = merge(served.body.partitions, (error) => ({ error, items: [] })).map((result, i) =>
      result.error === null
        ? { ...result, items: withDenied(result.items, denials[i]!, REFUSED_ITEM) }
        : result,
    )
    return { body: { partitions: results } }
  }),
  policy(getKeys, ACTIONS.pointRead, async ({ body, permissions, serve }) => {
    const accessOf = accessByTopic(permissions, 'read')
    const denials = body.partitions.map((entry) => entry.keys.map((key) => accessOf(entry).check(key)))
    const { allowed, merge } = allowedPartitions(body.partitions, accessOf, denials)
    const partitions = allowed.map((entry) => ({
      ...entry,
      keys: entry.keys.filter((key) => accessOf(entry).check(key) === null),
    }))
    const served = await serve({ ...body, partitions })
    // Check again: an ACL may have been removed while the request was waiting.
    const currentAccessOf = accessByTopic(permissions, 'read')
    for (const entry of partitions) requireKeys(currentAccessOf(entry), entry.keys)
    const results = merge(served.body.partitions, (error) => ({ ...UNREAD_PARTITION, error })).map(
      (result, i) =>
        result.error === null && result.verdicts.every((verdict) => verdict === 'met')
          ? { ...result, keys: withDenied(result.keys, denials[i]!, { batchBytes: -1 }) }
          : result,
    )
    return { ...served, body: { ...served.body, partitions: results } }
  }),
]

/** Checks before and after the handler, because an ACL may be removed, or the login token replaced, while the request waits. */
async function checkBeforeAndAfter<Result>(
  serve: () => Result | Promise<Result>,
  check: () => void,
): Promise<Result> {
  check()
  const served = await serve()
  check()
  return served
}

function requireKeys(access: KeyAccess, keys: readonly Uint8Array[]): void {
  throwIfDenied(access.topicDenial)
  for (const key of keys) throwIfDenied(access.check(key))
}

/** Checks (and audits) each topic once, however many keys the request has. */
function accessByTopic(
  permissions: Permissions,
  operation: 'read' | 'write',
): (entry: TopicEntry) => KeyAccess {
  const known = new Map<TopicId, KeyAccess>()
  return ({ topicId }) => {
    if (!known.has(topicId)) known.set(topicId, permissions.keyAccess(operation, topicId))
    return known.get(topicId)!
  }
}

/** A partition whose keys are all denied does not reach the handler. */
function allowedPartitions<Entry extends TopicEntry>(
  entries: readonly Entry[],
  accessOf: (entry: TopicEntry) => KeyAccess,
  keyDenials: readonly (readonly (WireError | null)[])[],
): AuthorizedEntries<Entry> {
  const denials = keyDenials.map((ofKeys, i) =>
    ofKeys.includes(null) ? null : (ofKeys[0] ?? accessOf(entries[i]!).topicDenial),
  )
  return splitAuthorized(entries, denials)
}

/** Merges the results of allowed keys with the errors of denied ones, in request order. */
function withDenied<Blank>(
  served: readonly (Blank & { readonly error: WireError | null })[],
  denials: readonly (WireError | null)[],
  blank: Blank,
): typeof served {
  let next = 0
  return denials.map((error) => (error === null ? served[next++]! : { ...blank, error }))
}
