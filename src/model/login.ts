// The authenticated identity of a client, for both the native and the Kafka protocol.
import { GROUP_NAME_MAX_CHARACTERS, TOKEN_SCOPES_MAX } from './limits.ts'
import { nameValidationError } from './plain-name.ts'

export const ANONYMOUS_PRINCIPAL = 'User:ANONYMOUS'

/**
 * The principal of a client that has the cluster secret. It is always a super user, since it could impersonate a node anyway. All
 * other principals start with `User:`, so none can collide with it.
 */
export const OPERATOR_PRINCIPAL = 'Cluster:operator'

/** A topic or group, by name or prefix, to which a cluster-issued token grants access. */
export interface Scope {
  readonly resource: 'topic' | 'group'
  readonly name: string
  readonly isPrefix: boolean
  readonly access: 'read' | 'write'
}

export interface Login {
  /** `User:alice`, or `User:CN=billing` for a certificate. */
  readonly principal: string
  /** The topics and groups to which an auth token restricts the principal; null if unrestricted. */
  readonly scopes: readonly Scope[] | null
}

export const ANONYMOUS: Login = { principal: ANONYMOUS_PRINCIPAL, scopes: null }

export function scopesValidationError(scopes: readonly Scope[]): string | null {
  if (scopes.length === 0 || scopes.length > TOKEN_SCOPES_MAX)
    return `A token has 1 to ${TOKEN_SCOPES_MAX} scopes, got ${scopes.length}.`
  for (const { resource, name, access } of scopes) {
    if (resource === 'group' && access === 'write')
      return 'A group has only the access read, which includes commits.'
    const problem = nameValidationError('The name in a scope', name, GROUP_NAME_MAX_CHARACTERS)
    if (problem !== null) return problem
    if (resource === 'topic' && /[^\w.-]/.test(name)) {
      return `No topic has ${JSON.stringify(name)} in its name. A scope has no wildcards; give the start of the names as a prefix.`
    }
  }
  return null
}

export function userNameOf(principal: string): string {
  return principal.replace(/^User:/, '')
}
