// Verifies a user's password against the credentials in the metadata, in a SCRAM exchange or as plain text. An unknown user is checked
// against a fake credential, so that the failure looks like a wrong password and does not reveal which users exist (SEC-26).

import { ExecutorFullError, SerialExecutor } from '../../base/async/concurrency.ts'
import { toBase64 } from '../../base/bytes.ts'
import {
  authenticationFailed,
  buildServerFirst,
  readClientFinal,
  type ScramClientFirstMessage,
  xorBytes,
} from '../../core/security/sasl-messages.ts'
import { keysFromPassword, NEW_CREDENTIAL_PARAMS, SCRAM_HASHES } from '../../io/net/scram-keys.ts'
import { VltavaError } from '../../model/errors.ts'
import { PBKDF2_QUEUE_MAX } from '../../model/limits.ts'
import {
  SCRAM_KEY_BYTES,
  SCRAM_MECHANISMS,
  type ScramCredential,
  type ScramMechanism,
} from '../../model/users.ts'
import {
  type LoginGrant,
  requireImage,
  type SaslStepResult,
  usersChangedError,
  type VerifierContext,
} from './grant.ts'

export class PasswordVerifier {
  readonly #context: VerifierContext
  /** One PBKDF2 at a time: log I/O needs the rest of the thread pool. */
  readonly #hashQueue = new SerialExecutor(PBKDF2_QUEUE_MAX)

  constructor(context: VerifierContext) {
    this.#context = context
  }

  startScramExchange(
    mechanism: ScramMechanism,
    first: ScramClientFirstMessage,
    ownNonce: string,
  ): SaslStepResult {
    const { cpu, mac, hashing } = this.#context.environment
    const hash = SCRAM_HASHES[mechanism]
    const credential = this.#findCredential(first.user, [mechanism])
    const nonce = first.nonce + ownNonce
    const reply = buildServerFirst(nonce, credential)
    const next = async (message: string): Promise<SaslStepResult> => {
      const final = readClientFinal(message)
      // librdkafka before 2.6.1 prepends the client nonce a second time (its PR 4895).
      const isOwnNonce = final.nonce === nonce || final.nonce === first.nonce + nonce
      if (!isOwnNonce || cpu.decodeUtf8(final.header) !== first.header)
        throw authenticationFailed('The proof belongs to another login.')
      const signed = `${first.withoutHeader},${reply},${final.withoutProof}`
      const clientKey = xorBytes(final.proof, await hashing.hmac(hash, credential.storedKey, signed))
      if (!mac.equal(await hashing.digest(hash, clientKey), credential.storedKey))
        throw await this.#loginFailureError(first.user, [mechanism], credential)
      const signature = await hashing.hmac(hash, credential.serverKey, signed)
      return { reply: `v=${toBase64(signature)}`, grant: passwordGrant(first.user, credential) }
    }
    return { reply, next }
  }

  async check(user: string, password: string): Promise<LoginGrant> {
    const { mac, hashing } = this.#context.environment
    const credential = this.#findCredential(user, SCRAM_MECHANISMS)
    const { storedKey } = await this.#hashQueue
      .run(() => keysFromPassword(hashing, SCRAM_HASHES[credential.mechanism], { ...credential, password }))
      .catch((error: unknown) => {
        if (!(error instanceof ExecutorFullError)) throw error
        throw new VltavaError(
          'SERVER_BUSY',
          `${PBKDF2_QUEUE_MAX} passwords wait for their check. SCRAM needs no such wait.`,
        )
      })
    if (!mac.equal(storedKey, credential.storedKey))
      throw await this.#loginFailureError(user, SCRAM_MECHANISMS, credential)
    return passwordGrant(user, credential)
  }

  /** The user's credential for the first mechanism that has one, or a fake one that matches no password. */
  #findCredential(user: string, mechanisms: readonly ScramMechanism[]): ScramCredential {
    const { environment, metadata, secret } = this.#context
    const mechanism = mechanisms[0]!
    const label = environment.cpu.encodeUtf8(`vltava.v1 decoy ${mechanism} ${user}`)
    const salt = environment.mac.hmacSha256(secret, label).subarray(0, NEW_CREDENTIAL_PARAMS.saltBytes)
    const key = new Uint8Array(SCRAM_KEY_BYTES[mechanism])
    const stored = requireImage(metadata).users.get(user)?.credentials ?? []
    const [found] = mechanisms.flatMap((wanted) => stored.filter((one) => one.mechanism === wanted))
    return (
      found ?? {
        mechanism,
        iterations: NEW_CREDENTIAL_PARAMS.iterations,
        salt,
        storedKey: key,
        serverKey: key,
      }
    )
  }

  /** The error for a wrong password. If newer metadata has another credential for the user, the client is told to try again instead. */
  async #loginFailureError(
    user: string,
    mechanisms: readonly ScramMechanism[],
    tried: ScramCredential,
  ): Promise<VltavaError> {
    const { environment, catchUp } = this.#context
    await catchUp()
    if (!environment.mac.equal(this.#findCredential(user, mechanisms).storedKey, tried.storedKey))
      return usersChangedError()
    const other = mechanisms.length === 1 ? `, or the user has no password for ${mechanisms[0]}` : ''
    return authenticationFailed(`The user name or the password is wrong${other}.`)
  }
}

function passwordGrant(user: string, credential: ScramCredential): LoginGrant {
  return {
    login: { principal: `User:${user}`, scopes: null },
    expiresAtMs: null,
    userCredential: { user, credential },
  }
}
