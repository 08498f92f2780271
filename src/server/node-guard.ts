// Creates the security services of a node, which authenticate its clients, enforce their ACLs and quotas, and keep the audit log. The node
// calls them its guard, and all its listeners share them.
import { unskippedClock } from '../base/time-skips.ts'
import type { BrokerNode } from '../broker/broker-node.ts'
import { CurrentSettings } from '../core/metadata/settings/current-settings.ts'
import { describeQuorum } from '../formats/protocol/quorum-admin.ts'
import { budgetBytes } from '../model/memory-budgets.ts'
import { Authorizer } from '../security/acl/authorizer.ts'
import { Authenticator } from '../security/authentication/authenticator.ts'
import { AuditLog } from '../security/common/audit-log.ts'
import { MetadataCache } from '../security/common/metadata-cache.ts'
import type { SecurityServices } from '../security/guard.ts'
import { QuotaManager } from '../security/quotas/quota-manager.ts'
import { cleartextListeners } from './cleartext-listeners.ts'
import type { NodeConfig } from './config.ts'
import type { Environment } from './node-environment.ts'
import { createJwtCheck } from './security/jwt-check.ts'
import { readLoginConfig } from './security/login-config.ts'

export interface SecurityOptions {
  readonly environment: Environment
  readonly config: NodeConfig
  readonly secret: Uint8Array
  /** A getter, because the broker is created later. Returns null on a controller-only node. */
  readonly broker: () => BrokerNode | null
}

export function makeSecurityServices(options: SecurityOptions): SecurityServices {
  const metadata = new MetadataCache()
  const audit = new AuditLog(options.environment)
  const authorizer = new Authorizer({ ...options.config.rules, metadata, audit })
  const authenticator = makeAuthenticator(options, { metadata, audit })
  return { metadata, audit, authenticator, authorizer, quotas: makeQuotaManager(options, metadata) }
}

function makeAuthenticator(
  { environment: given, config, secret, broker }: SecurityOptions,
  shared: Pick<SecurityServices, 'metadata' | 'audit'>,
): Authenticator {
  const environment = { ...given, clock: unskippedClock(given.clock) }
  const { provider, ...settings } = readLoginConfig(config)
  return new Authenticator({
    ...settings,
    ...shared,
    cleartextListeners: cleartextListeners(config, settings, environment.log),
    environment,
    secret,
    checkJwt: provider === null ? null : createJwtCheck(provider, environment),
    // The offset up to which the authenticator catches up with the metadata. A controller-only node serves no clients, so it does not wait.
    fetchCommitOffset: async (timeoutMs) =>
      (await broker()?.forward(describeQuorum, { timeoutMs }))?.committedOffset ?? 0,
  })
}

function makeQuotaManager({ environment, config }: SecurityOptions, metadata: MetadataCache): QuotaManager {
  const { clock, log, process } = environment
  const current = new CurrentSettings(config)
  metadata.onImage((image) => void current.onImage(image))
  const delayedRequestsMaxBytes = budgetBytes('throttled_requests', process.memoryMaxBytes)
  const settings = current.forComponent('connections')
  return new QuotaManager({ clock, log, metadata, settings, delayedRequestsMaxBytes })
}
