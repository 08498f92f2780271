// Applies a node's TLS settings to its transport and to each of its listeners.

import { unskippedClock } from '../base/time-skips.ts'
import type { ListenerTls } from '../io/net/tls.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeFinding } from '../model/problems.ts'
import type { MetadataCache } from '../security/common/metadata-cache.ts'
import type { NodeConfig } from './config.ts'
import { interBrokerListener, type PlannedListener } from './listeners/listener-plan.ts'
import type { Environment } from './node-environment.ts'
import { NetworkExposureCheck } from './security/exposure.ts'
import { NodeTls } from './security/node-tls.ts'
import { readTlsConfig } from './security/tls-config.ts'
import { loadCaFile } from './security/tls-files.ts'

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
