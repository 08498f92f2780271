import { PrincipalIndex } from '../../model/principal-matching.ts'
import type { Quota } from '../../model/quotas.ts'

/** Finds the names that a user's quotas may be stored under, as a certificate subject has several spellings. */
export class QuotaUserNameResolver {
  #cachedIndex: { readonly quotas: ReadonlyMap<string, Quota>; readonly index: PrincipalIndex } | null = null

  /** The user's own name first, then other spellings of its certificate subject. */
  userNameSpellings(user: string, quotas: ReadonlyMap<string, Quota>): readonly string[] {
    if (!user.includes('=')) return [user]
    if (this.#cachedIndex?.quotas !== quotas) {
      const users = [...quotas.values()].flatMap(({ entity }) => entity.user ?? [])
      this.#cachedIndex = { quotas, index: new PrincipalIndex(users) }
    }
    return this.#cachedIndex.index.namesOfClient(user)
  }
}
