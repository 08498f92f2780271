// Decides which principals in ACLs, quotas and super.users mean a client. Stored text is never rewritten: it matches the client with
// exactly that name, and the certificate whose subject it spells in any other way. ACLs have `User:` in front of a name, quotas do not.
import {
  distinguishedNameKey,
  formatDistinguishedName,
  parseDistinguishedName,
} from './distinguished-name.ts'
import { userNameOf } from './login.ts'

/** The keys of the subjects that a configured name can mean: none for `alice`, and two if it has the ambiguous type `uid`. */
function subjectKeys(configured: string): readonly string[] {
  if (!configured.includes('=')) return []
  const name = userNameOf(configured)
  const readings = name.includes('uid') ? (['ldap', 'openssl'] as const) : (['ldap'] as const)
  const parsed = readings.map((uid) => parseDistinguishedName(name, uid)).filter((one) => one !== null)
  return [...new Set(parsed.map((one) => prefixOf(configured) + distinguishedNameKey(one)))]
}

/** Finds the configured names that mean the same as this one, for the filters that list and delete. */
export function principalMatcher(wanted: string, stored?: PrincipalIndex): (configured: string) => boolean {
  const keys = subjectKeys(wanted)
  if (keys.length === 0) return (configured) => configured === wanted
  if (stored !== undefined) {
    const spellings = new Set(stored.spellingsOf(wanted))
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

/** A set of configured names, indexed by the subjects that they spell. */
export class PrincipalIndex {
  readonly #bySubject = new Map<string, string[]>()

  constructor(configured: Iterable<string>) {
    for (const name of new Set(configured)) {
      for (const key of subjectKeys(name)) {
        const names = this.#bySubject.get(key)
        if (names === undefined) this.#bySubject.set(key, [name])
        else names.push(name)
      }
    }
    // Every node must prefer the same spelling, in whatever order it has loaded them.
    for (const names of this.#bySubject.values()) names.sort()
  }

  /** The name of an authenticated client, followed by the other configured names that mean it. */
  namesOfClient(client: string): readonly string[] {
    const key = this.#bySubject.size === 0 ? null : certificateKey(client)
    return this.#withSpellings(client, key === null ? [] : [key])
  }

  /** A configured name, followed by its other spellings. */
  spellingsOf(configured: string): readonly string[] {
    return this.#withSpellings(configured, subjectKeys(configured))
  }

  #withSpellings(name: string, keys: readonly string[]): readonly string[] {
    return [...new Set([name, ...keys.flatMap((key) => this.#bySubject.get(key) ?? [])])]
  }
}

/**
 * null unless the name has exactly the spelling that certificates get. A user or a JWT called `cn=admin` therefore does not gain
 * the permissions of the certificate `CN=admin`.
 */
function certificateKey(client: string): string | null {
  const name = userNameOf(client)
  const parsed = name.includes('=') ? parseDistinguishedName(name, 'openssl') : null
  return parsed !== null && formatDistinguishedName(parsed) === name
    ? prefixOf(client) + distinguishedNameKey(parsed)
    : null
}

function prefixOf(name: string): string {
  return name.startsWith('User:') ? 'User:' : ''
}
