// A login is the authenticated identity of a client, in both the native and the Kafka protocol. It has a principal, to which ACLs apply. A
// client that logs in with a token that the cluster has issued may also have scopes, which restrict it to some topics, groups or keys.
import { isWellFormed } from '../base/unicode.ts'
import { GROUP_NAME_MAX_CHARACTERS, TOKEN_SCOPES_MAX } from './limits.ts'

export const ANONYMOUS_PRINCIPAL = 'User:ANONYMOUS'

/**
 * The principal of a client that has the cluster secret. It is always a super user, since it could impersonate a node anyway. All
 * other principals start with `User:`, so none can collide with it.
 */
export const OPERATOR_PRINCIPAL = 'Cluster:operator'

/** The longest key in a scope. All scopes travel in the token. Even at four bytes per character, the key fits into a request. */
export const SCOPE_KEY_MAX_CHARACTERS = 1024

/** A topic or group, by name or prefix, to which a cluster-issued token grants access. */
export interface Scope {
  /** `'topic-key'` grants only the records of a topic that have `key`, or a key that starts with `keyPrefix`. */
  readonly resource: 'topic' | 'group' | 'topic-key'
  readonly name: string
  readonly isPrefix: boolean
  readonly access: 'read' | 'write'
  /** With `'topic-key'`: the key as it is stored, in UTF-8. 1 to 1,024 characters. */
  readonly key?: string | undefined
  /** With `'topic-key'`, in place of `key`. End it with a separator: `'u1'` also grants `'u10'`. */
  readonly keyPrefix?: string | undefined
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
  for (const scope of scopes) {
    const { resource, name, access } = scope
    if (resource === 'group' && access === 'write')
      return 'A group has only the access read, which includes commits.'
    const problem =
      nameValidationError('The name in a scope', name, GROUP_NAME_MAX_CHARACTERS) ??
      scopeKeyValidationError(scope)
    if (problem !== null) return problem
    if (resource !== 'group' && /[^\w.-]/.test(name)) {
      return `No topic has ${JSON.stringify(name)} in its name. A scope has no wildcards; give the start of the names as a prefix.`
    }
  }
  return null
}

function scopeKeyValidationError({ resource, key, keyPrefix }: Scope): string | null {
  const text = key ?? keyPrefix
  if (resource !== 'topic-key')
    return text === undefined
      ? null
      : `A "${resource}" scope cannot be limited to keys. Use the resource "topic-key".`
  if (text === undefined || (key !== undefined && keyPrefix !== undefined))
    return 'A "topic-key" scope needs either key or keyPrefix.'
  // An empty prefix, as from a missing user id, would grant every key.
  if (text.length > 0 && text.length <= SCOPE_KEY_MAX_CHARACTERS && isWellFormed(text)) return null
  return `The key or keyPrefix of a scope must be well-formed text of 1 to ${SCOPE_KEY_MAX_CHARACTERS} characters.`
}

export function userNameOf(principal: string): string {
  return principal.replace(/^User:/, '')
}

const INVALID_CHARACTERS = /[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]|^\s|\s$/u

/** Validates names in users, ACLs and quotas. Operators must be able to read them in a table and to retype them. */
export function nameValidationError(subject: string, name: string, charactersMax: number): string | null {
  if (name.length === 0 || name.length > charactersMax) {
    return `${subject} has 1 to ${charactersMax} characters, got ${name.length}.`
  }
  return INVALID_CHARACTERS.test(name)
    ? `${subject} has no control characters, and no space at either end.`
    : null
}
