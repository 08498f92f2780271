// The credentials with which vltava cluster recover asks the other nodes. Their addresses come from the stopped node's metadata.
import { ClientLogin } from '../../client/cluster/client-login.ts'
import { resolveTls as resolveClientTls } from '../../client/common/tls-option.ts'
import type { Environment } from '../../server/node-environment.ts'
import type { Asker } from '../../server/recovery/running-nodes.ts'
import { type AuthOptions, resolveAuth } from '../terminal/login-options.ts'
import type { Terminal } from '../terminal/terminal.ts'
import { resolveTls, type TlsOptions } from '../terminal/tls-options.ts'

const LOGIN_TIMEOUT_MS = 3_000
/** The CA of a local cluster in the current directory must not be trusted for the addresses of another cluster. */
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
