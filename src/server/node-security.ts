// Sets up the security of a node. Its *guard* authenticates its clients, enforces their ACLs and quotas, and keeps the audit log; all its
// listeners share it. Its secured network applies the TLS settings to its transport and to each listener.

import { unskippedClock } from '../base/clock.ts'
import type { Log } from '../base/log.ts'
import type { BrokerNode } from '../broker/broker-node.ts'
import { CurrentSettings, type StaticSettings } from '../core/metadata/settings/current-settings.ts'
import { describeQuorum } from '../formats/protocol/cluster-admin.ts'
import type { ListenerTls } from '../io/net/tls.ts'
import { VltavaError } from '../model/errors.ts'
import { budgetBytes } from '../model/memory-budgets.ts'
import type { NodeFinding } from '../model/problems.ts'
import { Authorizer } from '../security/acl/authorizer.ts'
import { Authenticator, type LoginMode } from '../security/authentication/authenticator.ts'
import { AuditLog } from '../security/common/audit-log.ts'
import { MetadataCache } from '../security/common/metadata-cache.ts'
import type { SecurityServices } from '../security/guard.ts'
import { QuotaManager } from '../security/quotas/quota-manager.ts'
import type { NodeConfig } from './config.ts'
import {
  describeListener,
  interBrokerListener,
  type PlannedListener,
  planListeners,
} from './listeners/listener-plan.ts'
import type { Environment } from './node-environment.ts'
import { NetworkExposureCheck } from './security/exposure.ts'
import { createJwtCheck } from './security/jwt-check.ts'
import { readLoginConfig } from './security/login-config.ts'
import { NodeTls, readTlsConfig } from './security/node-tls.ts'
import { loadCaFile } from './security/tls-files.ts'

/** @param broker a getter, because the broker is created later. It returns null on a controller-only node. */
export function makeSecurityServices(
  environment: Environment,
  config: NodeConfig,
  secret: Uint8Array,
  broker: () => BrokerNode | null,
): SecurityServices {
  const { clock, log, process } = environment
  const metadata = new MetadataCache()
  const audit = new AuditLog(environment)
  const authorizer = new Authorizer({ ...config.rules, metadata, audit })

  const unskipped = { ...environment, clock: unskippedClock(clock) }
  const { provider, ...login } = readLoginConfig(config)
  const authenticator = new Authenticator({
    ...login,
    metadata,
    audit,
    cleartextListeners: cleartextListeners(config, login.mode, login.mechanisms, log),
    environment: unskipped,
    secret,
    checkJwt: provider === null ? null : createJwtCheck(provider, unskipped),
    // The offset up to which the authenticator catches up with the metadata. A controller-only node serves no clients, so it does not wait.
    fetchCommitOffset: async (timeoutMs) =>
      (await broker()?.forward(describeQuorum, { timeoutMs }))?.committedOffset ?? 0,
  })

  const current = new CurrentSettings(config)
  metadata.onImage((image) => void current.onImage(image))
  const delayedRequestsMaxBytes = budgetBytes('throttled_requests', process.memoryMaxBytes)
  const settings = current.forComponent('connections')
  const quotas = new QuotaManager({ clock, log, metadata, settings, delayedRequestsMaxBytes })
  return { metadata, audit, authenticator, authorizer, quotas }
}

/**
 * The names of the Kafka listeners on which the operator has asked for SASL PLAIN without TLS, which sends passwords in clear text. Listing
 * PLAIN among the mechanisms is not enough, because it may be meant for another listener. Logs a warning for each such listener, and for
 * each listener that is left without a mechanism.
 */
function cleartextListeners(
  config: StaticSettings,
  mode: LoginMode,
  mechanisms: readonly string[],
  log: Log,
): readonly (string | null)[] {
  if (mode === 'off' || !config.named.has('sasl.enabled.mechanisms') || !mechanisms.includes('PLAIN'))
    return []
  const isOnlyMechanism = mechanisms.length === 1
  const hasNoOtherUse = isOnlyMechanism && config.texts['ssl.certificate.location'] === null
  const names: (string | null)[] = []
  for (const listener of planListeners(config, 'kafka')) {
    if (listener.securityProtocol === 'SASL_PLAINTEXT' || hasNoOtherUse) {
      names.push(listener.name)
      log.warn('cleartext-passwords', {
        detail: `The ${describeListener(listener)} offers PLAIN without TLS, so passwords cross the network in clear text. Prefer SCRAM or TLS.`,
      })
    } else if (listener.tls === 'off' && isOnlyMechanism)
      log.warn('no-sasl-mechanism', {
        detail: `No client can log in on the ${describeListener(listener)}, because PLAIN needs TLS. Add SCRAM to sasl.enabled.mechanisms, or make the listener SASL_PLAINTEXT.`,
      })
  }
  return names
}

export interface SecuredNetwork {
  readonly environment: Environment
  readonly tlsFor: (listener: PlannedListener) => { readonly tls?: ListenerTls }
  /** Security warnings, shown by GET /readyz and `cluster status`. */
  readonly warnings: () => readonly string[]
  readonly problems: () => readonly NodeFinding[]
  /** Must be called before the node's broker and controller roles start. */
  start(metadata: MetadataCache): void
  stop(): void
}

/**
 * Loads the certificates, and returns the TLS settings for the node's transport and listeners. Returns null for a simulated network, which
 * has no `frameListeners`.
 */
export async function secureNetwork(
  environment: Environment,
  config: NodeConfig,
): Promise<SecuredNetwork | null> {
  const { log, frameListeners } = environment
  const clock = unskippedClock(environment.clock)
  const tlsConfig = readTlsConfig(config)
  const caFile = config.texts['ssl.ca.location']
  // Without TLS, the CA file is only for the identity provider. Validate it now, to fail at startup and not at the first login.
  if (tlsConfig === null && caFile !== null) await loadCaFile(caFile, clock.wallMs())
  if (frameListeners === undefined) {
    if (tlsConfig === null) return null
    throw new VltavaError(
      'INVALID_CONFIG',
      'ssl.certificate.location: needs real sockets, and this node has none.',
    )
  }
  const exposure = new NetworkExposureCheck(config)
  // Nodes present no certificate to an inter-broker listener without TLS.
  const hasPeers = config.peers !== null && interBrokerListener(config).tls !== 'off'
  const tls = tlsConfig && (await NodeTls.open({ config: tlsConfig, hasPeers, clock, log }))
  return {
    environment:
      tls === null ? environment : { ...environment, transport: tls.secure(environment.transport) },
    tlsFor: (listener) =>
      listener.tls === 'off' ? {} : { tls: { ...tls!.listener, allowsPlain: listener.tls === 'optional' } },
    warnings: () => [...exposure.warnings, ...(tls?.warnings ?? [])],
    problems: () => [...(tls?.problems() ?? [])],
    start(metadata) {
      exposure.watch(metadata, environment)
      tls?.start()
    },
    stop: () => tls?.stop(),
  }
}
