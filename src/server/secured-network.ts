// Wraps a node's listeners and transport with its TLS settings, so that no connection can bypass them.
import type { MetadataCache } from '../guard/common/metadata-cache.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeConfig } from './config.ts'
import type { Environment } from './node-environment.ts'
import { NetworkExposureCheck } from './security/exposure.ts'
import { NodeTls } from './security/node-tls.ts'
import { readTlsConfig } from './security/tls-config.ts'
import { loadCaFile } from './security/tls-files.ts'

export interface SecuredNetwork {
  readonly environment: Environment
  /** Security warnings, shown by GET /readyz and `cluster status`. */
  readonly warnings: () => readonly string[]
  /** Must be called before the node's broker and controller roles start. */
  start(metadata: MetadataCache): void
  stop(): void
}

/** Returns null for a simulated network. */
export async function secureNetwork(
  environment: Environment,
  config: NodeConfig,
): Promise<SecuredNetwork | null> {
  const { clock, log, frameListeners } = environment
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
  const tls =
    tlsConfig && (await NodeTls.open({ config: tlsConfig, hasPeers: config.peers !== null, clock, log }))
  return {
    environment:
      tls === null
        ? environment
        : {
            ...environment,
            transport: tls.secure(environment.transport),
            listeners: {
              listen: (options) => environment.listeners.listen({ ...options, tls: tls.listener }),
            },
            frameListeners: { listen: (options) => frameListeners.listen({ ...options, tls: tls.listener }) },
          },
    warnings: () => [...exposure.warnings, ...(tls?.warnings ?? [])],
    start(metadata) {
      exposure.watch(metadata, environment)
      tls?.start()
    },
    stop: () => tls?.stop(),
  }
}
