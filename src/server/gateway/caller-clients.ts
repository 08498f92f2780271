// The clients that act for the gateway's callers. Invariant: they have neither its login nor its client certificate.
import { silentLog } from '../../base/log.ts'
import { Client } from '../../client/client.ts'
import { metadataRequest } from '../../client/cluster/any-broker.ts'
import { type ClientTls, type CreateClientOptions, createClient } from '../../client/node.ts'

export const CLIENT_ID = 'vltava-gateway'

const PROBE_TIMEOUTS = { attemptMs: 2_000, totalMs: 10_000 } as const

export interface ClusterConnection extends Pick<CreateClientOptions, 'bootstrap' | 'auth'> {
  readonly tls?: ClientTls | undefined
}

/** Resolves to a client that a broker has accepted. Without a token, it is anonymous. */
export type ConnectCaller = (token: string | null) => Promise<Client>

export function createCallerConnector({ bootstrap, tls }: ClusterConnection): ConnectCaller {
  const trust = tls && { ca: tls.ca, servername: tls.servername }
  // The clients share one environment, so the CAs are parsed once. The template never connects.
  const template = createClient({ bootstrap, tls: trust, clientId: CLIENT_ID, log: silentLog })
  const { environment, settings } = Client.contextOf(template)
  return async (token) => {
    const auth = token === null ? null : { token }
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
