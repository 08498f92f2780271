import { toBase64 } from '../../base/bytes.ts'
import type { Hashing, Pbkdf2Params } from '../../base/cpu.ts'
import {
  authenticationFailed,
  readServerFirst,
  type ScramClientFirstMessage,
  xorBytes,
} from '../../core/security/sasl-messages.ts'
import { keysFromPassword, SCRAM_HASHES, type ScramKeys } from '../../io/net/scram-keys.ts'
import type { ScramMechanism } from '../../model/users.ts'
import type { PasswordAuth } from './auth.ts'

/** The client side of SCRAM (RFC 5802, section 3). */
export class ScramClient {
  readonly mechanism: ScramMechanism
  readonly #hashing: Hashing
  readonly #password: string
  /** All brokers send the same salt, so one PBKDF2 derivation serves all connections. */
  #cachedDerivedKeys: { readonly id: string; readonly keys: Promise<ScramKeys> } | null = null

  constructor(hashing: Hashing, { password, mechanism = 'SCRAM-SHA-256' }: PasswordAuth) {
    this.mechanism = mechanism
    this.#hashing = hashing
    this.#password = password
  }

  /** @throws VltavaError errors of `send`; SASL_AUTHENTICATION_FAILED if the server's signature is wrong */
  async prove(first: ScramClientFirstMessage, send: (message: string) => Promise<string>): Promise<void> {
    const hash = SCRAM_HASHES[this.mechanism]
    const challenge = await send(first.header + first.withoutHeader)
    const { nonce, ...pbkdf2 } = readServerFirst(challenge, first.nonce)
    const { clientKey, storedKey, serverKey } = await this.#getOrDeriveKeys(pbkdf2)
    // `biws` is the Base64 of SCRAM's GS2 header `n,,` (no channel binding).
    const withoutProof = `c=biws,r=${nonce}`
    const signed = `${first.withoutHeader},${challenge},${withoutProof}`
    const proof = xorBytes(clientKey, await this.#hashing.hmac(hash, storedKey, signed))
    const expected = `v=${toBase64(await this.#hashing.hmac(hash, serverKey, signed))}`
    // The expected signature differs for each login, so the comparison need not be constant-time.
    if ((await send(`${withoutProof},p=${toBase64(proof)}`)) !== expected) {
      throw authenticationFailed(
        'The server accepted the password without knowing it, so it is no broker of this cluster.',
      )
    }
  }

  #getOrDeriveKeys(pbkdf2: Pbkdf2Params): Promise<ScramKeys> {
    const id = `${pbkdf2.iterations} ${toBase64(pbkdf2.salt)}`
    if (this.#cachedDerivedKeys?.id !== id) {
      const params = { ...pbkdf2, password: this.#password }
      this.#cachedDerivedKeys = {
        id,
        keys: keysFromPassword(this.#hashing, SCRAM_HASHES[this.mechanism], params),
      }
    }
    return this.#cachedDerivedKeys.keys
  }
}
