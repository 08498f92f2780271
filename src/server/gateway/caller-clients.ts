// Creates the Vltava clients with which the gateway acts for its callers, and queues their logins. Each logs in with one caller's token or
// password, so that the brokers enforce that caller's permissions. Invariant: these clients have neither the gateway's own login nor its
// client certificate.

import { SerialExecutor } from '../../base/async/concurrency.ts'
import { type Deferred, deferred } from '../../base/async/promises.ts'
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import type { Clock } from '../../base/clock.ts'
import type { Hashing } from '../../base/cpu.ts'
import type { Caller } from '../../base/fair-set.ts'
import { silentLog } from '../../base/log.ts'
import { Client } from '../../client/client.ts'
import { metadataRequest } from '../../client/cluster/any-broker.ts'
import { type Auth, type PasswordAuth, requireHashing } from '../../client/common/auth.ts'
import { type ClientTls, type CreateClientOptions, createClient } from '../../client/node.ts'
import { authenticationFailed } from '../../core/security/sasl-messages.ts'
import { HttpError, hasCode } from '../../http/common/reply.ts'
import { toVltavaError } from '../../model/errors.ts'
import { SCRAM_MECHANISMS } from '../../model/users.ts'
import type { Credentials } from './credentials.ts'
import { FairTurns } from './fair-turns.ts'

export const CLIENT_ID = 'vltava-gateway'

const PROBE_TIMEOUTS = { attemptMs: 2_000, totalMs: 10_000 } as const

export interface ClusterConnection extends Pick<CreateClientOptions, 'bootstrap' | 'auth'> {
  readonly tls?: ClientTls | undefined
}

/** Resolves to a client that a broker has accepted. Without credentials, it is anonymous. */
export type ConnectCaller = (credentials: Credentials | null) => Promise<Client>

export function createCallerConnector({ bootstrap, tls }: ClusterConnection): ConnectCaller {
  const trust = tls && { ca: tls.ca, servername: tls.servername }
  // The clients share one environment, so the CAs are parsed once. The template never connects.
  const template = createClient({ bootstrap, tls: trust, clientId: CLIENT_ID, log: silentLog })
  const { environment: shared, settings } = Client.contextOf(template)
  const environment = { ...shared, hashing: oneStretchAtATime(requireHashing(shared.hashing)) }
  const connect = async (auth: Auth | null): Promise<Client> => {
    const client = new Client({
      bootstrap,
      environment,
      settings: { ...settings, auth },
      requiresTls: tls && true,
    })
    await probeCluster(client).catch(async (thrown: unknown) => {
      await client.close()
      throw thrown
    })
    return client
  }
  return (credentials) =>
    credentials !== null && 'user' in credentials
      ? connectWithPassword(connect, credentials)
      : connect(credentials)
}

/** Runs one PBKDF2 at a time, as a broker does. It runs on Node's thread pool, whose other threads DNS lookups and file reads need. */
export function oneStretchAtATime(hashing: Hashing): Hashing {
  // The limits on concurrent logins and on clients bound this queue.
  const queue = new SerialExecutor(Number.POSITIVE_INFINITY)
  return { ...hashing, stretch: (...args) => queue.run(() => hashing.stretch(...args)) }
}

/** Tries each SCRAM mechanism. A user or a cluster may have only one of them, and a broker does not reveal which one a user has. */
async function connectWithPassword(
  connect: (auth: Auth) => Promise<Client>,
  auth: PasswordAuth,
): Promise<Client> {
  const refusals: string[] = []
  for (const mechanism of SCRAM_MECHANISMS) {
    try {
      return await connect({ ...auth, mechanism })
    } catch (thrown) {
      if (!hasCode(thrown, 'SASL_AUTHENTICATION_FAILED')) throw thrown
      refusals.push(thrown.message)
    }
  }
  const isWrong = refusals.some((message) => message.includes('password is wrong'))
  throw authenticationFailed(isWrong ? 'The user name or the password is wrong.' : refusals[0]!)
}

/** Logs in if necessary, and asks for the metadata of no topic, which needs no ACL. It tries each broker once. */
export async function probeCluster(client: Client): Promise<void> {
  const { anyBroker, metadata, environment } = Client.contextOf(client)
  await anyBroker.send({
    request: metadataRequest(metadata.view, []),
    attemptTimeoutMs: PROBE_TIMEOUTS.attemptMs,
    deadlineMs: environment.clock.monotonicMs() + PROBE_TIMEOUTS.totalMs,
  })
}

/** The most logins at once. Each has a connection to a broker. Further logins wait for their turn. */
const LOGINS_MAX = 32

const WAIT_MAX_MS = 15_000

/** While the brokers refuse connections, logins run one at a time. Otherwise the caller who tries most often would get them all. */
const PACING = { pauseMs: 100, durationMs: 2_000 } as const

/**
 * Matches a broker's refusal of a connection, and captures `ip` or `user` for those two limits. The brokers refuse with SERVER_BUSY, and
 * the client wraps that error, so only its text tells the limit.
 */
const LIMIT_PATTERN =
  /or raise (?:max\.connections\.per\.(ip|user)|[\w.]*creation[._]rate)|as many connections of clients/

interface Turn {
  readonly started: Deferred<void>
  readonly ended: Deferred<void>
}

/**
 * The brokers limit connections by address, and they see the gateway's address for all callers. So this queue shares what the brokers allow
 * fairly among the callers, and slows down when the brokers refuse connections (HTTP-12).
 */
export class LoginQueue {
  readonly #clock: Clock
  readonly #waitingMax: number
  readonly #sleeper: InterruptibleSleep
  readonly #turns = new FairTurns<Turn>(LOGINS_MAX, ({ started, ended }) => {
    started.resolve()
    return ended.promise
  })
  #pacedUntilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, waitingMax: number) {
    this.#clock = clock
    this.#waitingMax = waitingMax
    this.#sleeper = new InterruptibleSleep(clock)
  }

  /**
   * Calls `logIn` when it is the caller's turn, and retries while a broker refuses it for a connection limit:
   * - At the limit of a user, it retries only if another client of that user could be closed.
   * - At any other limit, the logins are *paced* for a while: they run one at a time.
   * - At the limit of the gateway's address, a login that was already paced also closes a client of any user.
   * @param makeRoom closes another client, because a broker has too many connections of the gateway or of this user; false if it cannot
   * @throws HttpError BUSY, or the error of `logIn`
   */
  async run<T>(
    caller: Caller,
    logIn: () => Promise<T>,
    makeRoom: (among: 'all' | 'own') => boolean,
  ): Promise<T> {
    const clock = this.#clock
    const deadlineMs = clock.monotonicMs() + WAIT_MAX_MS
    while (clock.monotonicMs() < deadlineMs) {
      const turn = await this.#takeTurn(caller, deadlineMs)
      const wasPaced = this.#turns.countMax === 1
      try {
        return await logIn()
      } catch (thrown) {
        const { retriable, message } = toVltavaError(thrown)
        const refusal = retriable ? LIMIT_PATTERN.exec(message) : null
        if (refusal === null) throw thrown
        // undefined for the limits on all connections and on their rate.
        const limitedPer = refusal[1]
        if (limitedPer === 'user' && !makeRoom('own')) throw thrown
        if (limitedPer !== 'user') this.#pacedUntilMs = clock.monotonicMs() + PACING.durationMs
        // Until the logins are paced, their own connections may be what fills the limit.
        if (limitedPer === 'ip' && wasPaced) makeRoom('all')
        await this.#sleeper.sleep(PACING.pauseMs)
      } finally {
        this.#applyPace()
        turn.ended.resolve()
      }
    }
    throw new HttpError('BUSY', 'The brokers take no more connections from this server now. Try again.')
  }

  stop(): void {
    this.#sleeper.stop()
  }

  #applyPace(): void {
    this.#turns.countMax = this.#clock.monotonicMs() < this.#pacedUntilMs ? 1 : LOGINS_MAX
  }

  /** Waits until the login may start. If too many logins wait, one is refused, of the caller that has the most of them. */
  async #takeTurn(caller: Caller, deadlineMs: number): Promise<Turn> {
    const clock = this.#clock
    const { waiting } = this.#turns
    const turn: Turn = { started: deferred(), ended: deferred() }
    const refuse = (refused: Turn): void => {
      if (waiting.delete(refused))
        refused.started.reject(
          new HttpError('BUSY', 'The server has too many new tokens and passwords to check. Try again.'),
        )
    }
    this.#applyPace()
    this.#turns.add(turn, caller)
    if (waiting.size > this.#waitingMax) {
      const largest = waiting.largestShare(caller)
      refuse(largest.has(turn) ? turn : largest.values().next().value!)
    }
    const timer = clock.setTimer(Math.max(0, deadlineMs - clock.monotonicMs()), () => refuse(turn))
    await turn.started.promise.finally(() => timer.cancel())
    return turn
  }
}
