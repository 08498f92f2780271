// The Node entry point.

import { parseCredentials } from '../io/net/node/tls-credentials.ts'
import { WsTransport } from '../io/net/node/ws-transport.ts'
import { withCredentials } from '../io/net/transport.ts'
import { createNodeAsyncScope } from '../io/platform/node/node-async-scope.ts'
import { createNodeClock, findTestClock } from '../io/platform/node/node-clock.ts'
import { createNodeClientCpu } from '../io/platform/node/node-cpu.ts'
import { createNodeHashing, createNodeRandom } from '../io/platform/node/node-crypto.ts'
import { requireOptional } from '../io/platform/node/node-modules.ts'
import { isTracingSdkRegistered } from '../io/platform/web/open-telemetry-sdk.ts'
import { warnOnConsole } from '../io/platform/web/web-console.ts'
import { Client } from './client.ts'
import { type CreateClientOptions, resolveCreateClientOptions } from './common/client-options.ts'
import { createDefaultLog } from './common/environment.ts'

/** Every error code by name, with its number on the wire, its default message, and whether it is `retriable` and `definite`. */
export { ERRORS, VltavaError } from '../model/errors.ts'
// The Node and browser entry points export the same types.
export type * from './browser.ts'
export { PermanentError } from './groups/permanent-error.ts'
export { RetryLater } from './queues/retry-later.ts'
export { bytes, contextualCodec } from './typed/codecs/codec.ts'
export { msgpack } from './typed/codecs/msgpack-codec.ts'
export { json, text, ValidationError } from './typed/codecs/schema-codecs.ts'
export { UNCHANGED } from './typed/keys/key-update.ts'

/**
 * Creates a client, which connects on first use. A few `bootstrap` brokers are enough; the others are discovered.
 * @throws VltavaError INVALID_ARGUMENT for an invalid option or address
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101', clientId: 'billing', log: console })
 * console.log(await client.admin.listTopics())
 * ```
 */
export function createClient(options: CreateClientOptions): Client {
  const clock = createNodeClock()
  const { bootstrap, log, settings, tls, tracing } = resolveCreateClientOptions(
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
    // If `bootstrap` names a test cluster in this process, the client shares its clock, so that a test can skip time for both.
    clock: findTestClock(bootstrap) ?? clock,
    random: createNodeRandom(),
    log,
    cpu: createNodeClientCpu(),
    hashing: createNodeHashing(),
    transport: tls.isRequired === true ? withCredentials(transport, () => credentials) : transport,
  }
  return new Client(
    {
      bootstrap,
      environment: { ...environment, transactionScope: createNodeAsyncScope() },
      settings,
      requiresTls: tls.isRequired,
    },
    { setting: tracing, isSdkRegistered: isTracingSdkRegistered, loadPackage: requireOptional },
  )
}
