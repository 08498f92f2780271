// Keeps one Vltava client, with its own HTTP router, for each token or password that the gateway's callers use. The client logs in with
// those credentials, so the brokers enforce the caller's ACLs and quotas.
//
// The number of clients is limited, and each holds one place. At the limit, a new client replaces an idle one, or else one of the user that
// has the most. Credentials get a place only after a broker has accepted them, so invalid ones never displace valid ones (HTTP-12).
//
// An end user is a user's customer, whose token is limited to some keys. The end users of one user divide that user's places among
// themselves.
import type { Clock, Timer } from '../../base/clock.ts'
import { type Caller, FairSet } from '../../base/fair-set.ts'
import type { Client } from '../../client/client.ts'
import { HttpError, hasCode, type Reply } from '../../http/common/reply.ts'
import type { Router } from '../../http/router.ts'
import { type ConnectCaller, LoginQueue } from './caller-clients.ts'
import { AcceptedPasswords, type Credentials, type Identity, identityOf, idOf } from './credentials.ts'

/**
 * The most logins that wait, or `clientsMax` if that is higher. Each occupies one of the listener's requests, which known callers need too.
 */
const WAITING_LOGINS_MAX = 1_024

/** An unused client is closed after one or two of these intervals. */
const SWEEP_INTERVAL_MS = 60_000

/** The share of the places that live reads may fill. They keep their clients in use for minutes, so the rest is left to writers. */
const LIVE_READS_SHARE = 0.9

/**
 * A router's memory budgets know only flat names of callers, and give each a share. The end users of one user are mapped to at most this
 * many names, so that a user cannot gain shares by minting tokens.
 */
const END_USER_SHARES_MAX = 16

/** How long requests without credentials get their 401 without a new connection to a broker. */
const ANONYMOUS_REFUSAL_MS = 1_000

const ANONYMOUS = ['anonymous', ''] as const

/** The address of the connection, and the address that a proxy has added to X-Forwarded-For, if any. */
export type Sender = readonly [source: string, forwardedFor: string]

interface TokenRoutersOptions {
  readonly clock: Clock
  readonly clientsMax: number
  readonly connect: ConnectCaller
  readonly createRouter: (client: Client) => Router
}

interface RoutedCall {
  readonly credentials: Credentials | null
  readonly sender: Sender
  readonly isLiveRead: boolean
  /** Called if the request has waited for a login that has shown who its caller is. */
  readonly onLogin: (caller: Caller) => void
}

interface Entry {
  readonly id: string
  /**
   * The user, and a text that tells its end users apart: normally the keys to which the token is limited. It is empty for the user itself.
   */
  readonly identity: Identity
  /** The name under which this client's requests count in the router's budgets. */
  readonly share: string
  readonly client: Client
  readonly router: Router
  wasUsed: boolean
}

export class TokenRouters {
  readonly #options: TokenRoutersOptions
  /** The clients, by the id of their credentials. The least recently used comes first. */
  readonly #entries = new Map<string, Entry>()
  readonly #places = new FairSet<string>()
  readonly #logins = new Map<string, Promise<void>>()
  readonly #loginQueue: LoginQueue
  readonly #passwords = new AcceptedPasswords()
  readonly #closing = new Set<Promise<unknown>>()
  #anonymousRefusedUntilMs = Number.NEGATIVE_INFINITY
  #sweepTimer: Timer
  #isClosed = false

  constructor(options: TokenRoutersOptions) {
    const { clock, clientsMax } = options
    this.#options = options
    this.#loginQueue = new LoginQueue(clock, Math.max(clientsMax, WAITING_LOGINS_MAX))
    this.#sweepTimer = clock.setTimer(SWEEP_INTERVAL_MS, () => this.#sweep())
  }

  get size(): number {
    return this.#entries.size
  }

  /**
   * The name under which a request counts for fairness. Anybody can claim a user's name, so credentials count for their sender's address
   * until a broker has accepted them.
   */
  callerOf(credentials: Credentials | null, sender: Sender): Caller {
    if (credentials === null) return sender.concat(ANONYMOUS)
    const known = this.#entries.get(idOf(credentials))?.identity
    if (known !== undefined) return known
    const identity = identityOf(credentials)
    return this.#passwords.has(credentials) ? identity : [...sender, ...identity]
  }

  /**
   * Passes the request to the router of its credentials, after a login if there is none yet. A live read is a long poll or an event stream.
   * This throws only before the request has reached a router, so nothing is stored then.
   */
  async handle(request: Request, { credentials, sender, isLiveRead, onLogin }: RoutedCall): Promise<Reply> {
    const id = idOf(credentials)
    // Concurrent requests share one login. Its client may be displaced before this request resumes, hence the loop.
    while (!this.#entries.has(id)) {
      const login =
        this.#logins.get(id) ?? this.#logIn(credentials, sender).finally(() => this.#logins.delete(id))
      this.#logins.set(id, login)
      await login
      onLogin(this.callerOf(credentials, sender))
    }
    const entry = this.#entries.get(id)!
    // A live read makes an idle client busy, and live reads must leave some of the places to writers.
    while (isLiveRead && entry.router.isIdle && !this.#hasPlaceForReader())
      if (!this.#displaceFor(id, entry.identity)) throw this.#fullError()
    entry.wasUsed = true
    this.#entries.delete(id)
    this.#entries.set(id, entry)
    const reply = await entry.router.handle(request, credentials === null ? sender[0] : entry.share)
    if (reply.status === 401 && this.#entries.get(id) === entry) this.#remove(id)
    return reply
  }

  /** Ends the live reads, and waits for the other requests. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#sweepTimer.cancel()
    this.#loginQueue.stop()
    for (const id of this.#entries.keys()) this.#remove(id)
    await Promise.allSettled([...this.#closing, ...this.#logins.values()])
  }

  async #logIn(credentials: Credentials | null, sender: Sender): Promise<void> {
    const { clock, clientsMax, connect, createRouter } = this.#options
    if (credentials === null && clock.monotonicMs() < this.#anonymousRefusedUntilMs) throw anonymousError()
    const id = idOf(credentials)
    const identity = credentials === null ? ANONYMOUS : identityOf(credentials)
    const logIn = async (): Promise<void> => {
      this.#requireOpen()
      const client = await connect(credentials)
      try {
        this.#requireOpen()
        if (this.#entries.size >= clientsMax && !this.#makeRoom(id, identity)) throw this.#fullError()
        const share = this.#shareFor(identity)
        this.#entries.set(id, { id, identity, share, client, router: createRouter(client), wasUsed: true })
        this.#places.add(id, identity)
      } catch (thrown) {
        await client.close()
        throw thrown
      }
    }
    try {
      const caller = credentials === null ? ANONYMOUS : this.callerOf(credentials, sender)
      // The queue gives the callers fair turns, and retries a login that a broker refuses for a connection limit. It then uses the callback
      // to close another client: one of this user at the limit for a user, and one among `all` at the limit for the gateway's address.
      await this.#loginQueue.run(caller, logIn, (among) =>
        among === 'all' ? this.#makeRoom(id, identity) : this.#evictIdle(identity[0]),
      )
      if (credentials !== null) this.#passwords.add(credentials)
    } catch (thrown) {
      if (!hasCode(thrown, 'SASL_AUTHENTICATION_FAILED')) throw thrown
      if (credentials === null) this.#anonymousRefusedUntilMs = clock.monotonicMs() + ANONYMOUS_REFUSAL_MS
      else this.#passwords.delete(credentials)
      throw credentials === null ? anonymousError() : thrown
    }
  }

  /** An end user keeps the share that it has, and otherwise gets the one that the fewest clients use. */
  #shareFor([user, keys]: Identity): string {
    if (keys === '') return user
    const counts = new Map(
      Array.from({ length: END_USER_SHARES_MAX }, (_, index) => [`${user}\n${index}`, 0]),
    )
    for (const { identity, share } of this.#entries.values()) {
      if (identity[0] !== user || identity[1] === '') continue
      if (identity[1] === keys) return share
      counts.set(share, counts.get(share)! + 1)
    }
    return [...counts].reduce((least, next) => (next[1] < least[1] ? next : least))[0]
  }

  #requireOpen(): void {
    if (this.#isClosed) throw new HttpError('BUSY', 'The server is stopping. Try again.')
  }

  /** Whether one more client may become busy with a live read. All busy clients count toward the readers' share. */
  #hasPlaceForReader(): boolean {
    const readersMax = Math.floor(this.#options.clientsMax * LIVE_READS_SHARE)
    if (this.#entries.size <= readersMax) return true
    return [...this.#entries.values()].filter(({ router }) => !router.isIdle).length < readersMax
  }

  /** Closes an idle client, or else displaces a busy one. The newcomer counts in `#places` only for that comparison of shares. */
  #makeRoom(id: string, identity: Identity): boolean {
    if (this.#evictIdle(null)) return true
    this.#places.add(id, identity)
    const hasRoom = this.#displaceFor(id, identity)
    this.#places.delete(id)
    return hasRoom
  }

  /**
   * Closes the least recently used idle client, and returns whether there was one.
   * @param user whose client to close; null for any user
   */
  #evictIdle(user: string | null): boolean {
    for (const { id, identity, router } of this.#entries.values()) {
      if (!router.isIdle || (user !== null && identity[0] !== user)) continue
      this.#remove(id)
      return true
    }
    return false
  }

  /**
   * Removes the oldest client of the caller who has the most, which finishes its writes first. Returns false instead if this caller has as
   * many, or if too many clients are still closing.
   */
  #displaceFor(id: string, identity: Identity): boolean {
    const largest = this.#places.largestShare(identity)
    if (largest.has(id) || this.#closing.size >= this.#options.clientsMax) return false
    this.#remove(largest.values().next().value!)
    return true
  }

  #fullError(): HttpError {
    const message = `The server has too many tokens in use (--max-tokens is ${this.#options.clientsMax}). Try again.`
    return new HttpError('BUSY', message)
  }

  #remove(id: string): void {
    const { client, router } = this.#entries.get(id)!
    this.#entries.delete(id)
    this.#places.delete(id)
    const closing: Promise<unknown> = router
      .close()
      .then(() => client.close())
      .finally(() => this.#closing.delete(closing))
    this.#closing.add(closing)
  }

  #sweep(): void {
    for (const [id, entry] of this.#entries) {
      if (!entry.wasUsed && entry.router.isIdle) this.#remove(id)
      entry.wasUsed = !entry.router.isIdle
    }
    this.#sweepTimer = this.#options.clock.setTimer(SWEEP_INTERVAL_MS, () => this.#sweep())
  }
}

function anonymousError(): HttpError {
  const message =
    'This cluster needs a token. Send "Authorization: Bearer <token>", or a user and password with the scheme Basic.'
  return new HttpError('UNAUTHORIZED', message)
}
