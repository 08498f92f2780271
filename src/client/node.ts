// The entry for Node.

import { parseCredentials } from '../net/node/tls-credentials.ts'
import { WsTransport } from '../net/node/ws-transport.ts'
import { withCredentials } from '../net/tls-transport.ts'
import { createNodeClock } from '../platform/node/node-clock.ts'
import { createNodeCpu } from '../platform/node/node-cpu.ts'
import { createNodeRandom } from '../platform/node/node-crypto.ts'
import { createNodeHashing } from '../platform/node/node-hashing.ts'
import { warnOnConsole } from '../platform/web/web-console.ts'
import { Client } from './client.ts'
import { type CreateClientOptions, resolveEntryOptions } from './common/client-options.ts'
import { createDefaultLog } from './common/default-log.ts'

export { ERRORS } from '../model/error-codes.ts'
export { VltavaError } from '../model/errors.ts'
// Both entries export the same types.
export type * from './browser.ts'

/**
 * A client of the cluster that the bootstrap servers belong to. It connects when it is first used.
 * @param options `bootstrap`: addresses as `host:port`, `ws://host:port` or `wss://host:port`, as a list or separated
 *   by commas; a few brokers are enough, the others are found. See CreateClientOptions for the rest.
 * @throws VltavaError INVALID_ARGUMENT that names the option or the addresses, and what is allowed.
 */
export function createClient(options: CreateClientOptions): Client {
  const clock = createNodeClock()
  const { bootstrap, log, settings, tls } = resolveEntryOptions(
    options,
    createDefaultLog(clock, warnOnConsole),
  )
  const names = { ca: 'tls.ca', cert: 'tls.cert', key: 'tls.key' }
  const credentials = parseCredentials(tls.credentials, {
    names,
    code: 'INVALID_ARGUMENT',
    nowMs: clock.wallMs(),
  })
  const transport = new WsTransport(clock)
  const environment = {
    clock,
    random: createNodeRandom(),
    log,
    cpu: createNodeCpu(),
    hashing: createNodeHashing(),
    transport: tls.isRequired === true ? withCredentials(transport, () => credentials) : transport,
  }
  return new Client({ bootstrap, environment, settings, requiresTls: tls.isRequired })
}
