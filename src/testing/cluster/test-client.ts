// Creates the clients of a test cluster or a simulation, with its clock, random numbers and network instead of the real ones.
import type { Clock } from '../../base/clock.ts'
import { createLog, type Log } from '../../base/log.ts'
import type { Random } from '../../base/random.ts'
import { DIFFERENCE_EVENTS } from '../../client/admin/create-topic.ts'
import { Client } from '../../client/client.ts'
import type { Auth } from '../../client/common/auth.ts'
import { type CreateClientOptions, resolveCreateClientOptions } from '../../client/common/client-options.ts'
import { createDefaultLog } from '../../client/common/environment.ts'
import type { Transport } from '../../io/net/transport.ts'
import { createNodeAsyncScope } from '../../io/platform/node/node-async-scope.ts'
import { createNodeCpu } from '../../io/platform/node/node-cpu.ts'
import { createSyncHashing } from '../../io/platform/node/node-crypto.ts'
import { requireOptional } from '../../io/platform/node/node-modules.ts'
import { isTracingSdkRegistered } from '../../io/platform/web/open-telemetry-sdk.ts'
import { warnOnConsole } from '../../io/platform/web/web-console.ts'
import { operatorToken } from '../../server/security/operator-token.ts'

/** The options of `createClient`, without `bootstrap`, which the cluster supplies. */
export type TestClientOptions = Omit<CreateClientOptions, 'bootstrap'>

interface TestClientContext {
  readonly bootstrap: string
  readonly nodeSettings: Readonly<Record<string, unknown>> | undefined
  /** Used if the nodes require authentication and the options have no `auth`. */
  readonly defaultAuth: Auth
  /** Used if the options have no `log`. Default: no logging. */
  readonly defaultLog?: Log
  readonly clock: Clock
  readonly random: Random
  /** Called only after the options are validated. */
  readonly transport: () => Transport
}

/** The warnings about a mistake in the application or its test. No injected failure causes them. */
const MISTAKE_EVENTS: ReadonlySet<string> = new Set(['due-time-skipped', ...DIFFERENCE_EVENTS])

export function createMistakeLog(clock: Clock): Log {
  const log = createDefaultLog(clock, warnOnConsole)
  return createLog((level, event, fields) => {
    if (MISTAKE_EVENTS.has(event)) log[level](event, fields)
  })
}

export function createTestClient(options: TestClientOptions, context: TestClientContext): Client {
  const { nodeSettings, defaultAuth, clock, random } = context
  const needsAuth = String(nodeSettings?.['login']).trim().toLowerCase() === 'required'
  const { auth = needsAuth ? defaultAuth : null } = options
  const { bootstrap, settings, log, tracing } = resolveCreateClientOptions(
    {
      ...options,
      auth,
      bootstrap: context.bootstrap,
    },
    context.defaultLog,
  )
  const platform = {
    cpu: createNodeCpu(),
    hashing: createSyncHashing(),
    transport: context.transport(),
  }
  return new Client(
    {
      bootstrap,
      settings,
      environment: { ...platform, transactionScope: createNodeAsyncScope(), clock, random, log },
    },
    { setting: tracing, isSdkRegistered: isTracingSdkRegistered, loadPackage: requireOptional },
  )
}

/** Authenticates with the cluster secret, which grants all permissions. */
export function operatorAuth(secret: Uint8Array, clock: Clock): Auth {
  return { token: () => operatorToken(secret, clock.wallMs()) }
}
