// A node's entry point to authentication, for all protocols. It decides which SASL mechanisms a connection may use, and passes the first
// message of a login to the right verifier: SCRAM and PLAIN to that of passwords, and OAUTHBEARER to that of tokens.
// Through `catchUp`, the verifiers make the node's metadata current before they refuse a login (`MetadataCatchUp`, below).

import { InterruptibleSleep, ThresholdWaiters } from '../../base/async/waiting.ts'
import type { Clock } from '../../base/clock.ts'
import { randomId } from '../../base/random.ts'
import {
  authenticationFailed,
  checkAuthzid,
  readClientFirst,
  readOAuthBearerMessage,
  readPlain,
  SCRAM_NONCE_BYTES,
} from '../../core/security/sasl-messages.ts'
import type { TlsInfo } from '../../io/net/tls.ts'
import { VltavaError } from '../../model/errors.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import { userNameOf } from '../../model/login.ts'
import type { ScramMechanism } from '../../model/users.ts'
import type { AuditEvent, AuditLog } from '../common/audit-log.ts'
import type { MetadataCache } from '../common/metadata-cache.ts'
import { LoginExpiryMonitor, type SaslStepResult, type VerifierContext } from './grant.ts'
import { PasswordVerifier } from './password-verifier.ts'
import { unverifiedSubject } from './token-signer.ts'
import { type CheckJwt, Tokens } from './tokens.ts'

/** Failed logins within this window share one controller request. Equals Kafka's connection.failed.authentication.delay.ms. */
const FAILED_LOGIN_BATCH_DELAY_MS = 100
/** Applies to fetching the controller's commit offset, and again to replaying up to it. Both must fit in the login timeout. */
const CATCH_UP_TIMEOUT_MS = 1_500

type FetchCommitOffset = (timeoutMs: number) => Promise<MetadataOffset>

export type LoginMode = 'off' | 'optional' | 'required'

export interface AuthenticatorOptions extends Omit<VerifierContext, 'catchUp'> {
  readonly mode: LoginMode
  readonly mechanisms: readonly string[]
  /** The names of the Kafka listeners that offer PLAIN without TLS; null is the unnamed one. */
  readonly cleartextListeners?: readonly (string | null)[]
  /** null if no identity provider is configured. */
  readonly checkJwt: CheckJwt | null
  readonly audit: AuditLog
  /** Asks how far the metadata is committed, so that this node can catch up before it refuses a login. */
  readonly fetchCommitOffset: FetchCommitOffset
}

/** What decides the mechanisms of a connection. */
interface LoginChannel {
  readonly tls: TlsInfo | null
  /** Absent for the native protocol and HTTP. */
  readonly kafkaListener?: string | null | undefined
}

export interface LoginAttempt extends AuditEvent, LoginChannel {
  readonly mechanism: string
  user: string | null
}

export class Authenticator {
  readonly mode: LoginMode
  readonly clock: Clock
  readonly tokens: Tokens
  readonly expiryMonitor: LoginExpiryMonitor
  readonly #options: AuthenticatorOptions
  readonly #passwordVerifier: PasswordVerifier
  readonly #metadataCatchUp: MetadataCatchUp

  constructor(options: AuthenticatorOptions) {
    const { environment, metadata, fetchCommitOffset } = options
    this.mode = options.mode
    this.clock = environment.clock
    this.#options = options
    this.#metadataCatchUp = new MetadataCatchUp(environment.clock, metadata, fetchCommitOffset)
    const context = { ...options, catchUp: () => this.#metadataCatchUp.run() }
    this.#passwordVerifier = new PasswordVerifier(context)
    this.tokens = new Tokens(context, options.checkJwt)
    this.expiryMonitor = new LoginExpiryMonitor(environment.clock, metadata)
  }

  /** PLAIN sends the password in clear text, so it needs TLS unless the operator has decided otherwise. */
  mechanisms({ tls, kafkaListener }: LoginChannel): readonly string[] {
    const offersPlain =
      tls !== null || this.#options.cleartextListeners?.some((name) => name === kafkaListener)
    return this.mode === 'off'
      ? []
      : this.#options.mechanisms.filter((name) => name !== 'PLAIN' || offersPlain)
  }

  /** Returns null if the connection can use the mechanism. */
  mechanismRejectionReason(mechanism: string, channel: LoginChannel): string | null {
    const offered = this.mechanisms(channel)
    if (offered.includes(mechanism)) return null
    if (this.mode === 'off')
      return 'This node has login=off. Connect without a login, or set login to optional or required.'
    const cause = this.#options.mechanisms.includes(mechanism)
      ? `PLAIN needs TLS${channel.kafkaListener === undefined ? '' : ', or a SASL_PLAINTEXT listener and an explicit sasl.enabled.mechanisms'}`
      : 'The mechanism is not in sasl.enabled.mechanisms'
    return `${cause}. This connection can use ${offered.join(', ') || 'none'}.`
  }

  /** Handles the first SASL message. Throws SASL_AUTHENTICATION_FAILED or a retriable error. */
  async beginSaslExchange(attempt: LoginAttempt, message: string): Promise<SaslStepResult> {
    const { mechanism } = attempt
    const bearer = mechanism === 'OAUTHBEARER' ? readOAuthBearerMessage(message) : null
    const problem = this.mechanismRejectionReason(mechanism, attempt)
    // An operator token, which a holder of the cluster secret signs, is accepted even where OAUTHBEARER is not offered.
    if (problem !== null && !(bearer !== null && this.tokens.isOperatorToken(bearer.token)))
      throw authenticationFailed(problem)
    if (bearer !== null) {
      const claimed = unverifiedSubject(bearer.token, this.#options.environment.cpu)
      attempt.user = claimed === null ? null : userNameOf(claimed)
      const grant = await this.tokens.check(bearer.token)
      attempt.user = userNameOf(grant.login.principal)
      checkAuthzid(bearer.authzid, attempt.user)
      return { reply: '', grant }
    }
    if (mechanism === 'PLAIN') {
      const { user, password } = readPlain(message)
      attempt.user = user
      return { reply: '', grant: await this.#passwordVerifier.check(user, password) }
    }
    const first = readClientFirst(message)
    attempt.user = first.user
    const nonce = randomId(this.#options.environment.random, SCRAM_NONCE_BYTES)
    return this.#passwordVerifier.startScramExchange(mechanism as ScramMechanism, first, nonce)
  }

  /** Writes a failed login to the audit log, even a retriable one, which may be a password guess. */
  auditFailure({ protocol, remoteAddress, user, mechanism }: LoginAttempt, error: unknown): void {
    if (error instanceof VltavaError)
      this.#options.audit.loginFailed({ protocol, remoteAddress, user, mechanism, reason: error.message })
  }

  stop(): void {
    this.#metadataCatchUp.stop()
  }
}

/** Clients do not retry a failed login, so before rejecting one the node makes sure that its metadata is current. */
class MetadataCatchUp {
  readonly #metadata: MetadataCache
  readonly #fetchCommitOffset: FetchCommitOffset
  readonly #batchDelaySleep: InterruptibleSleep
  readonly #metadataOffsetWaiters: ThresholdWaiters
  #pendingCatchUp: Promise<boolean> | null = null

  constructor(clock: Clock, metadata: MetadataCache, fetchCommitOffset: FetchCommitOffset) {
    this.#metadata = metadata
    this.#fetchCommitOffset = fetchCommitOffset
    this.#batchDelaySleep = new InterruptibleSleep(clock)
    this.#metadataOffsetWaiters = new ThresholdWaiters(clock)
    metadata.onImage((image) => this.#metadataOffsetWaiters.advanceTo(image.metadataOffset))
  }

  /** Resolves once the node has all metadata committed before this call, or rejects with LOGIN_UNAVAILABLE. */
  async run(): Promise<void> {
    this.#pendingCatchUp ??= this.#catchUpWithController()
    if (await this.#pendingCatchUp) return
    throw new VltavaError(
      'LOGIN_UNAVAILABLE',
      'The login fits no user that this node knows, but the node has lost touch with the controller and may have missed a change.',
    )
  }

  stop(): void {
    this.#batchDelaySleep.stop()
    this.#metadataOffsetWaiters.close()
  }

  async #catchUpWithController(): Promise<boolean> {
    await this.#batchDelaySleep.sleep(FAILED_LOGIN_BATCH_DELAY_MS)
    // A later caller needs a newer commit offset than the one that is fetched now, so it starts the next round.
    this.#pendingCatchUp = null
    try {
      const committed = await this.#fetchCommitOffset(CATCH_UP_TIMEOUT_MS)
      await this.#metadataOffsetWaiters.waitUntilReached(committed, CATCH_UP_TIMEOUT_MS)
      return (this.#metadata.image?.metadataOffset ?? -1) >= committed
    } catch (error) {
      if (error instanceof VltavaError) return false
      throw error
    }
  }
}
