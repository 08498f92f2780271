// The active controller's decision to create, change or delete a user. A user is a name with at most one SCRAM credential for each
// mechanism, and a change that leaves no credential deletes the user.
import { equalBytes } from '../../../base/bytes.ts'
import { VltavaError } from '../../../model/errors.ts'
import { USERS_MAX } from '../../../model/limits.ts'
import {
  credentialValidationError,
  SCRAM_MECHANISMS,
  type ScramCredential,
  type ScramMechanism,
  userNameValidationError,
} from '../../../model/users.ts'
import { type Decision, decisionOf, type MetadataChangeResponse } from '../decisions/decision.ts'
import { type AccessContext, checkLimit } from './access-decision.ts'
import { checkNotLastAdministrator } from './lock-out.ts'

export interface UserChange {
  readonly name: string
  /** `create` needs a new name, and `replace` an existing user. `merge` is Kafka's request, which takes either. */
  readonly mode: 'create' | 'replace' | 'merge'
  readonly credentials: readonly ScramCredential[]
  readonly removed: readonly ScramMechanism[]
}

/**
 * As in Kafka, deleting a user keeps its ACLs and quotas, since a certificate or JWT may map to the same principal.
 * @param recent the stored key of the credential that a `merge` has set for this user a moment ago, if any
 */
export function decideAlterUser(
  context: AccessContext,
  change: UserChange,
  recent: Uint8Array | null = null,
): Decision<MetadataChangeResponse> {
  checkChange(change)
  const { name, mode, removed } = change
  const { users } = context.image
  const before = users.get(name)?.credentials ?? []
  const shown = JSON.stringify(name)
  const kept = mode === 'merge' ? keptByMerge(before, change, recent) : []
  const credentials = SCRAM_MECHANISMS.flatMap(
    (wanted) => [...change.credentials, ...kept].find(({ mechanism }) => mechanism === wanted) ?? [],
  )
  if (before.length === 0 && (mode === 'replace' || credentials.length === 0)) {
    throw new VltavaError('RESOURCE_NOT_FOUND', `There is no user ${shown}.`)
  }
  const absent = removed.find((wanted) => !before.some(({ mechanism }) => mechanism === wanted))
  if (absent !== undefined)
    throw new VltavaError('RESOURCE_NOT_FOUND', `User ${shown} has no credential for ${absent}.`)
  // Salts are random, so credentials identical to the stored ones mean that this request is a retry.
  if (
    before.length === credentials.length &&
    before.every((old, i) => isSameCredential(old, credentials[i]!))
  )
    return decisionOf(context, [])
  if (mode === 'create' && before.length > 0) {
    throw new VltavaError(
      'DUPLICATE_RESOURCE',
      `User ${shown} exists already. Set a new password, or choose another name.`,
    )
  }
  if (before.length === 0) checkLimit('users', users.size + 1, USERS_MAX)
  if (credentials.length === 0) checkNotLastAdministrator(context, name)
  return decisionOf(context, [{ type: 'user-changed', name, credentials }])
}

/**
 * Credentials of two mechanisms do not show whether they have the same password. So a new credential ends the other one, which may have
 * the old password. The exception is the second of two requests that set the mechanisms in turn, which finds only the first's credential.
 */
function keptByMerge(
  before: readonly ScramCredential[],
  { credentials, removed }: UserChange,
  recent: Uint8Array | null,
): readonly ScramCredential[] {
  const isStored = (credential: ScramCredential): boolean =>
    before.some((old) => isSameCredential(old, credential))
  const isSecondTurn = before.length === 1 && recent !== null && equalBytes(before[0]!.storedKey, recent)
  // A removal or a retry sets no new password.
  const keeps = isSecondTurn || credentials.every(isStored)
  return keeps ? before.filter(({ mechanism }) => !removed.includes(mechanism)) : []
}

function checkChange({ name, credentials, removed }: UserChange): void {
  for (const problem of [userNameValidationError(name), ...credentials.map(credentialValidationError)]) {
    if (problem !== null) throw new VltavaError('UNACCEPTABLE_CREDENTIAL', problem)
  }
  const named = [...credentials.map(({ mechanism }) => mechanism), ...removed]
  if (new Set(named).size < named.length)
    throw new VltavaError('DUPLICATE_RESOURCE', 'The change names a mechanism twice; name it once.')
}

function isSameCredential(a: ScramCredential, b: ScramCredential): boolean {
  return (
    a.iterations === b.iterations &&
    (['salt', 'storedKey', 'serverKey'] as const).every((part) => equalBytes(a[part], b[part]))
  )
}
