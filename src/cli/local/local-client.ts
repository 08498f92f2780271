// Requests to the running brokers of a local cluster, with that cluster's TLS files and secret.
import type { Admin } from '../../client/admin/admin.ts'
import { createClient } from '../../client/node.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { clusterSecretAuth } from '../terminal/security-options.ts'
import { requiresAuth, secretFilePath } from './cluster-directory.ts'
import type { LocalCluster } from './local-cluster.ts'
import { localClientTls } from './local-tls.ts'

/** Short, because the brokers are on this machine, and a frozen one must not hold up a command. */
const TIMEOUT_MS = 2_000

/** Resolves to the result of `ask`, or to its error. It reads the cluster secret only if the cluster requires authentication. */
export async function askLocalBrokers<T>(
  cluster: LocalCluster,
  urls: readonly string[],
  ask: (admin: Admin) => Promise<T>,
  authenticates = requiresAuth(cluster.dataDir),
): Promise<T | VltavaError> {
  const tls = await localClientTls(cluster.dataDir)
  const auth = authenticates
    ? await clusterSecretAuth(secretFilePath(cluster.dataDir), 'the cluster secret')
    : null
  const client = createClient({ bootstrap: [...urls], tls, auth, connectTimeoutMs: TIMEOUT_MS, log: null })
  try {
    return await ask(client.admin)
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    const isDenied =
      error.code === 'SASL_AUTHENTICATION_FAILED' || error.code === 'CLUSTER_AUTHORIZATION_FAILED'
    return isDenied && !authenticates ? await askLocalBrokers(cluster, urls, ask, true) : error
  } finally {
    await client.close()
  }
}

/**
 * The handshake's refusal of each running broker whose version is incompatible, by its id. Such a broker goes on running after the package
 * has been upgraded, and looks ready on /readyz. Never rejects, because other failures say nothing about the version.
 */
export async function fetchVersionRefusals(cluster: LocalCluster): Promise<ReadonlyMap<NodeId, string>> {
  const refusals = new Map<NodeId, string>()
  const nodes = cluster.runningNodes()
  // Any caller may ask for its permissions, and the request goes to no other broker.
  const ask = (admin: Admin): Promise<unknown> => admin.permissions({ timeoutMs: TIMEOUT_MS })
  const results = await Promise.all(
    nodes.map(({ url }) => askLocalBrokers(cluster, [url], ask).catch(toVltavaError)),
  )
  for (const [i, result] of results.entries())
    if (result instanceof VltavaError && result.code === 'UNSUPPORTED_VERSION')
      refusals.set(nodes[i]!.id, result.message)
  return refusals
}
