// One client and one router for each bearer token, so that the brokers enforce its ACLs and quotas. A token gets its place only after a
// broker has accepted it, so invalid ones never displace valid ones (HTTP-12).
import type { Clock, Timer } from '../../base/clock.ts'
import type { Client } from '../../client/client.ts'
import { Budget } from '../../http/common/budgets.ts'
import { HttpError, hasCode, type Reply } from '../../http/common/reply.ts'
import type { Router } from '../../http/router.ts'
import type { ConnectCaller } from './caller-clients.ts'

/** Each has a connection to a broker. Further tokens wait for their turn. */
const LOGINS_MAX = 32

/** Unless there may be more clients. Each waiting token holds a connection, which the known ones need too. */
const WAITING_TOKENS_MAX = 1_024

/** An unused client is closed after one or two of these. */
const SWEEP_INTERVAL_MS = 60_000

/** Live reads keep their clients in use for minutes, so they leave some places to writers. */
const LIVE_READS_SHARE = 0.9

/** The token null stands for all requests without one. */
type Token = string | null

export interface TokenRoutersOptions {
  readonly clock: Clock
  readonly clientsMax: number
  readonly connect: ConnectCaller
  readonly createRouter: (client: Client) => Router
}

interface Entry {
  readonly client: Client
  readonly router: Router
  wasUsed: boolean
}

export class TokenRouters {
  readonly #options: TokenRoutersOptions
  /** The least recently used comes first. */
  readonly #entries = new Map<Token, Entry>()
  readonly #logins = new Map<Token, Promise<void>>()
  readonly #loginSlots = new Budget({ max: LOGINS_MAX + 1, callerMax: LOGINS_MAX }, 'new tokens to check')
  readonly #closing = new Set<Promise<unknown>>()
  #sweepTimer: Timer
  #isClosed = false

  constructor(options: TokenRoutersOptions) {
    this.#options = options
    this.#sweepTimer = options.clock.setTimer(SWEEP_INTERVAL_MS, () => this.#sweep())
  }

  get size(): number {
    return this.#entries.size
  }

  /** Throws only before the request has reached a router, so nothing is stored then. */
  async handle(token: Token, request: Request, isLiveRead: boolean): Promise<Reply> {
    while (!this.#entries.has(token)) {
      const login = this.#logins.get(token) ?? this.#logIn(token).finally(() => this.#logins.delete(token))
      this.#logins.set(token, login)
      await login
    }
    const entry = this.#entries.get(token)!
    if (isLiveRead && entry.router.isIdle && !this.#hasPlaceForReader()) throw this.#fullError()
    entry.wasUsed = true
    this.#entries.delete(token)
    this.#entries.set(token, entry)
    const reply = await entry.router.handle(request)
    if (reply.status === 401 && this.#entries.get(token) === entry) this.#remove(token)
    return reply
  }

  /** Ends the live reads, and waits for the other requests. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#sweepTimer.cancel()
    for (const token of this.#entries.keys()) this.#remove(token)
    await Promise.allSettled([...this.#closing, ...this.#logins.values()])
  }

  async #logIn(token: Token): Promise<void> {
    const { clock, clientsMax, connect, createRouter } = this.#options
    if (this.#logins.size >= Math.max(clientsMax, WAITING_TOKENS_MAX))
      throw new HttpError('BUSY', 'The server has too many new tokens to check. Try again.')
    await this.#loginSlots.take(1, '', clock)
    let client: Client | null = null
    try {
      this.#requireOpen()
      client = await connect(token)
      this.#requireOpen()
      if (this.#entries.size >= clientsMax) this.#evict()
      this.#entries.set(token, { client, router: createRouter(client), wasUsed: true })
    } catch (thrown) {
      await client?.close()
      if (token !== null || !hasCode(thrown, 'SASL_AUTHENTICATION_FAILED')) throw thrown
      throw new HttpError('UNAUTHORIZED', 'This cluster needs a token. Send "Authorization: Bearer <token>".')
    } finally {
      this.#loginSlots.give(1, '')
    }
  }

  #requireOpen(): void {
    if (this.#isClosed) throw new HttpError('BUSY', 'The server is stopping. Try again.')
  }

  #hasPlaceForReader(): boolean {
    const readersMax = Math.floor(this.#options.clientsMax * LIVE_READS_SHARE)
    if (this.#entries.size <= readersMax) return true
    return [...this.#entries.values()].filter(({ router }) => !router.isIdle).length < readersMax
  }

  #evict(): void {
    for (const [token, { router }] of this.#entries) {
      if (!router.isIdle) continue
      this.#remove(token)
      return
    }
    throw this.#fullError()
  }

  #fullError(): HttpError {
    const message = `The server has too many tokens in use (--max-tokens is ${this.#options.clientsMax}). Try again.`
    return new HttpError('BUSY', message)
  }

  #remove(token: Token): void {
    const { client, router } = this.#entries.get(token)!
    this.#entries.delete(token)
    const closing: Promise<unknown> = router
      .close()
      .then(() => client.close())
      .finally(() => this.#closing.delete(closing))
    this.#closing.add(closing)
  }

  #sweep(): void {
    for (const [token, entry] of this.#entries) {
      if (!entry.wasUsed && entry.router.isIdle) this.#remove(token)
      entry.wasUsed = !entry.router.isIdle
    }
    this.#sweepTimer = this.#options.clock.setTimer(SWEEP_INTERVAL_MS, () => this.#sweep())
  }
}
