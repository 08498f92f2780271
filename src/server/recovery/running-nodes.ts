// Finds out whether a standby's cluster still runs. A hello needs no credentials, so the command needs none either.
import { VERSION } from '../../base/version.ts'
import { openConnection } from '../../io/net/open-connection.ts'
import { Router } from '../../io/net/router.ts'
import { tlsFailureCause } from '../../io/net/tls.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ClusterId, NodeId } from '../../model/ids.ts'
import type { NodeAddress } from '../../model/recovery.ts'
import type { Environment } from '../node-environment.ts'

/** Many round trips between regions. A lost region often drops packets, so every recovery may wait this long. */
const TIMEOUT_MS = 3_000

export async function findRunningNodes(
  { transport, clock, log }: Pick<Environment, 'transport' | 'clock' | 'log'>,
  clusterId: ClusterId,
  nodes: readonly NodeAddress[],
): Promise<NodeId[]> {
  const options = { transport, clock, log, router: new Router(log), software: `vltava/${VERSION}`, clusterId }
  const responds = async ({ url }: NodeAddress): Promise<boolean> => {
    try {
      const { connection, helloResponse } = await openConnection({
        ...options,
        url,
        asPeer: null,
        timeoutMs: TIMEOUT_MS,
      })
      connection.close('NORMAL')
      return helloResponse.clusterId === clusterId
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      // A server that demands a login or a certificate, or whose own certificate is unknown here, is running all the same.
      if (error.code === 'TLS_FAILED' || tlsFailureCause(error) !== null) return true
      return error.code !== 'CONNECTION_FAILED' && error.code !== 'INCONSISTENT_CLUSTER_ID'
    }
  }
  const results = await Promise.all(nodes.map(responds))
  return nodes.filter((_, i) => results[i]).map(({ nodeId }) => nodeId)
}
