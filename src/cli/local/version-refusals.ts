// Finds the running brokers of a local cluster whose version is incompatible with this command's. They go on running after the package has
// been upgraded, and look ready on /readyz, so only a handshake tells.
import { silentLog } from '../../base/log.ts'
import { CLIENT_SOFTWARE } from '../../client/cluster/client-init.ts'
import { resolveTls } from '../../client/common/tls-option.ts'
import { WsTransport } from '../../io/net/node/ws-transport.ts'
import { openConnection } from '../../io/net/open-connection.ts'
import { Router } from '../../io/net/router.ts'
import { withCredentials } from '../../io/net/tls-transport.ts'
import { createNodeClock } from '../../io/platform/node/node-clock.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { LocalCluster } from './local-cluster.ts'
import { requiresAuth } from './local-lock.ts'
import { localClientTls } from './local-tls.ts'

const HANDSHAKE_TIMEOUT_MS = 2_000

/** The handshake's refusal of each such broker, by its id. Other failures are left out, because they say nothing about the version. */
export async function fetchVersionRefusals(cluster: LocalCluster): Promise<ReadonlyMap<NodeId, string>> {
  const refusals = await Promise.all(
    cluster.runningNodes().map(({ id, url }) =>
      shakeHands(cluster.dataDir, url).then(
        () => [],
        (thrown: unknown) => {
          const { code, message } = toVltavaError(thrown)
          return code === 'UNSUPPORTED_VERSION' ? [[id, message] as const] : []
        },
      ),
    ),
  )
  return new Map(refusals.flat())
}

async function shakeHands(dataDir: string, url: string): Promise<void> {
  const clock = createNodeClock()
  const { isRequired, credentials } = resolveTls(await localClientTls(dataDir))
  const transport = new WsTransport(clock)
  const { connection } = await openConnection({
    transport: isRequired === true ? withCredentials(transport, () => credentials) : transport,
    url,
    router: new Router(silentLog),
    clock,
    log: silentLog,
    software: CLIENT_SOFTWARE,
    clusterId: null,
    asPeer: null,
    // A locked broker responds only to a hello that announces a login. The versions are compared before that login would begin.
    logIn: requiresAuth(dataDir) ? async () => {} : undefined,
    timeoutMs: HANDSHAKE_TIMEOUT_MS,
  })
  connection.close()
}
