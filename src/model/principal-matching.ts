// Matches a client against the principals in ACLs, quotas and super.users. A configured name is never rewritten: it matches the
// identical client name, and any certificate with an equivalent subject. ACL names have the `User:` prefix; quota names do not.
import {
  distinguishedNameKey,
  formatDistinguishedName,
  parseDistinguishedName,
} from './distinguished-name.ts'
import { userNameOf } from './login.ts'

/**
 * Returns lookup keys that are equal for equivalent spellings of a certificate subject, such as `CN=admin` and `cn=admin`. A plain name has
 * no key. A subject has one, or two if it has the attribute `uid`, which LDAP and OpenSSL read differently.
 */
function subjectKeys(configured: string): readonly string[] {
  if (!configured.includes('=')) return []
  const name = userNameOf(configured)
  const readings = name.includes('uid') ? (['ldap', 'openssl'] as const) : (['ldap'] as const)
  const parsed = readings.map((uid) => parseDistinguishedName(name, uid)).filter((one) => one !== null)
  return [...new Set(parsed.map((one) => principalPrefix(configured) + distinguishedNameKey(one)))]
}

/** Returns a predicate for configured names that are equivalent to `wanted`, for list and delete filters. */
export function principalMatcher(wanted: string, index?: PrincipalIndex): (configured: string) => boolean {
  const keys = subjectKeys(wanted)
  if (keys.length === 0) return (configured) => configured === wanted
  if (index !== undefined) {
    const spellings = new Set(index.spellingsOf(wanted))
    return (configured) => spellings.has(configured)
  }
  const results = new Map<string, boolean>()
  return (configured) => {
    if (!results.has(configured))
      results.set(
        configured,
        subjectKeys(configured).some((key) => keys.includes(key)),
      )
    return results.get(configured)!
  }
}

export class PrincipalIndex {
  readonly #namesBySubjectKey = new Map<string, string[]>()

  constructor(configured: Iterable<string>) {
    for (const name of new Set(configured)) {
      for (const key of subjectKeys(name)) {
        const names = this.#namesBySubjectKey.get(key)
        if (names === undefined) this.#namesBySubjectKey.set(key, [name])
        else names.push(name)
      }
    }
    // Sort, so that every node prefers the same spelling regardless of load order.
    for (const names of this.#namesBySubjectKey.values()) names.sort()
  }

  /** The authenticated client's name, followed by the configured names that are equivalent to it. */
  namesOfClient(client: string): readonly string[] {
    const key = this.#namesBySubjectKey.size === 0 ? null : certificateSubjectKey(client)
    return this.#withEquivalentNames(client, key === null ? [] : [key])
  }

  /** The configured name itself, followed by the other spellings of the same certificate subject. */
  spellingsOf(configured: string): readonly string[] {
    return this.#withEquivalentNames(configured, subjectKeys(configured))
  }

  #withEquivalentNames(name: string, keys: readonly string[]): readonly string[] {
    return [...new Set([name, ...keys.flatMap((key) => this.#namesBySubjectKey.get(key) ?? [])])]
  }
}

/** Returns null unless the name is canonical, so that a SCRAM or JWT user `cn=admin` cannot pass as certificate `CN=admin`. */
function certificateSubjectKey(client: string): string | null {
  const name = userNameOf(client)
  const parsed = name.includes('=') ? parseDistinguishedName(name, 'openssl') : null
  return parsed !== null && formatDistinguishedName(parsed) === name
    ? principalPrefix(client) + distinguishedNameKey(parsed)
    : null
}

function principalPrefix(name: string): string {
  return name.startsWith('User:') ? 'User:' : ''
}
