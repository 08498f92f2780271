// Creates the Vltava clients with which the gateway acts for its callers. Each logs in with one caller's token or password, so that the
// brokers enforce that caller's permissions. Invariant: these clients have neither the gateway's own login nor its client certificate.
import { SerialExecutor } from '../../base/async/serial-executor.ts'
import type { Hashing } from '../../base/hashing.ts'
import { silentLog } from '../../base/log.ts'
import { Client } from '../../client/client.ts'
import { metadataRequest } from '../../client/cluster/any-broker.ts'
import { type Auth, type PasswordAuth, requireHashing } from '../../client/common/auth.ts'
import { type ClientTls, type CreateClientOptions, createClient } from '../../client/node.ts'
import { authenticationFailed } from '../../core/security/sasl-messages.ts'
import { hasCode } from '../../http/common/reply.ts'
import { SCRAM_MECHANISMS } from '../../model/users.ts'
import type { Credentials } from './credentials.ts'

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
