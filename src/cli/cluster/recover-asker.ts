// Before `vltava cluster recover` recovers a stopped node, it asks the nodes that still run about their copies of the cluster. This file
// turns the command's TLS and authentication options into the `Asker`, which holds what those connections need. The addresses of the nodes
// come from the stopped node's metadata.
import { ClientLogin } from '../../client/cluster/client-login.ts'
import { resolveTls as resolveClientTls } from '../../client/common/client-options.ts'
import type { Environment } from '../../server/node-environment.ts'
import type { Asker } from '../../server/recovery/other-nodes.ts'
import { type AuthOptions, resolveAuth, resolveTls, type TlsOptions } from '../terminal/security-options.ts'
import type { Terminal } from '../terminal/terminal.ts'

const LOGIN_TIMEOUT_MS = 3_000
/**
 * Passed to `resolveTls` in place of a bootstrap address. It matches no local cluster, because the CA of a local cluster in the current
 * directory must not be trusted for the addresses of another cluster.
 */
const NO_LOCAL_ADDRESS = 'unknown'

export async function resolveAsker(
  environment: Environment,
  options: AuthOptions & TlsOptions,
  terminal: Terminal,
): Promise<Asker> {
  const { isRequired, credentials } = resolveClientTls(await resolveTls(options, terminal, NO_LOCAL_ADDRESS))
  const auth = await resolveAuth(options, terminal)
  const login = auth && new ClientLogin(auth, { environment, timeoutMs: LOGIN_TIMEOUT_MS })
  return { ...environment, tls: isRequired === true ? credentials : undefined, prepareLogIn: login?.prepare }
}
