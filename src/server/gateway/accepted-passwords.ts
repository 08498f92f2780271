// Remembers each user's last accepted password, so that its next login does not wait behind wrong guesses from the same address.
// That decides only the order of logins: a broker checks the password each time.
import { toBase64 } from '../../base/bytes.ts'
import { createNodeMac, createNodeRandom } from '../../io/platform/node/node-crypto.ts'
import { type Credentials, idOf } from './credentials.ts'

const USERS_MAX = 10_000

export class AcceptedPasswords {
  readonly #mac = createNodeMac()
  readonly #key = new Uint8Array(32)
  /** The user who logged in longest ago comes first. */
  readonly #digests = new Map<string, string>()

  constructor() {
    createNodeRandom().fill(this.#key)
  }

  has(credentials: Credentials): boolean {
    return 'user' in credentials && this.#digests.get(credentials.user) === this.#digestOf(credentials)
  }

  add(credentials: Credentials): void {
    if (!('user' in credentials)) return
    this.#digests.delete(credentials.user)
    this.#digests.set(credentials.user, this.#digestOf(credentials))
    if (this.#digests.size > USERS_MAX) this.#digests.delete(this.#digests.keys().next().value!)
  }

  delete(credentials: Credentials): void {
    if ('user' in credentials && this.has(credentials)) this.#digests.delete(credentials.user)
  }

  #digestOf(credentials: Credentials): string {
    return toBase64(this.#mac.hmacSha256(this.#key, Buffer.from(idOf(credentials))))
  }
}
