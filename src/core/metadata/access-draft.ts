// Collects changes to the users, ACLs and quotas of a metadata image, from log records or snapshot records. An image is immutable, so
// `finish` applies them all at once to a copy. A null value stands for a removal.
import { unreachable } from '../../base/assert.ts'
import { copyMapWithChanges } from '../../base/layered-map.ts'
import { type Acl, aclKey } from '../../model/acls.ts'
import { type Quota, quotaKey, toQuotaValueList, toQuotaValues } from '../../model/quotas.ts'
import type { ScramCredential, User } from '../../model/users.ts'
import type { AccessImage } from './cluster-image.ts'
import type { MetadataRecordOf } from './metadata-records.ts'
import type { SnapshotRecord } from './snapshot-records.ts'

type AccessRecord = Extract<SnapshotRecord, { readonly type: 'user-changed' | 'acl-added' | 'quota-changed' }>

export class AccessDraft {
  readonly #users: [string, User | null][] = []
  readonly #acls: [string, Acl | null][] = []
  readonly #quotas: [string, Quota | null][] = []

  /** The `createdAtOffset` of a user's record counts only if the user is new. */
  apply(record: AccessRecord | MetadataRecordOf<'acl-removed'>): void {
    switch (record.type) {
      case 'user-changed': {
        const { name, createdAtOffset } = record
        const credentials = record.credentials.map(copyCredential)
        this.#users.push([name, credentials.length === 0 ? null : { name, credentials, createdAtOffset }])
        return
      }
      case 'acl-added':
      case 'acl-removed':
        this.#acls.push([aclKey(record.acl), record.type === 'acl-added' ? record.acl : null])
        return
      case 'quota-changed': {
        const { entity, values } = record
        this.#quotas.push([
          quotaKey(entity),
          values.length === 0 ? null : { entity, values: toQuotaValues(values) },
        ])
        return
      }
      default:
        unreachable(record)
    }
  }

  finish(base: AccessImage): AccessImage {
    const latest = new Map<string, User | null>()
    const users = this.#users.map(([name, user]): [string, User | null] => {
      const before = latest.has(name) ? latest.get(name) : base.users.get(name)
      latest.set(name, user && { ...user, createdAtOffset: (before ?? user).createdAtOffset })
      return [name, latest.get(name)!]
    })
    return {
      users: copyMapWithChanges(base.users, users),
      acls: copyMapWithChanges(base.acls, this.#acls),
      quotas: copyMapWithChanges(base.quotas, this.#quotas),
    }
  }
}

export function* accessRecordsOf({ users, acls, quotas }: AccessImage): Generator<AccessRecord> {
  for (const user of users.values()) yield { type: 'user-changed', ...user }
  for (const acl of acls.values()) yield { type: 'acl-added', acl }
  for (const { entity, values } of quotas.values())
    yield { type: 'quota-changed', entity, values: toQuotaValueList(values) }
}

/** Decoded bytes are views, which would pin a whole message or snapshot in memory. */
function copyCredential({ salt, storedKey, serverKey, ...rest }: ScramCredential): ScramCredential {
  return {
    ...rest,
    salt: new Uint8Array(salt),
    storedKey: new Uint8Array(storedKey),
    serverKey: new Uint8Array(serverKey),
  }
}
