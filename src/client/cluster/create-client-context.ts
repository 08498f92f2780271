// Constructs and connects the parts that every kind of client needs to reach a cluster.
import { VERSION } from '../../base/version.ts'
import { toSecureUrl, withForcedTls } from '../../net/tls-transport.ts'
import { SharedAbortListeners } from '../common/shared-abort-listeners.ts'
import { AnyBrokerSender } from './any-broker.ts'
import { parseBootstrap } from './bootstrap.ts'
import { type ClientContext, FetchSessionIds } from './client-context.ts'
import { ClusterRequests } from './cluster-calls.ts'
import { ClusterView } from './cluster-view.ts'
import { Connections } from './connections.ts'
import { MetadataCache } from './metadata-cache.ts'

export const CLIENT_SOFTWARE = `vltava-client/${VERSION}`

export interface ClientInit extends Pick<ClientContext, 'environment' | 'settings'> {
  readonly bootstrap: string | readonly string[]
  /** Whether to force TLS on every connection. Default: true if `auth` is set and every bootstrap address uses TLS. */
  readonly requiresTls?: boolean | undefined
}

export function createClientContext(init: ClientInit): ClientContext {
  const { settings } = init
  const givenUrls = parseBootstrap(init.bootstrap)
  // Programs written for release 0.1.0 may bootstrap through a TLS proxy and then connect to brokers in plaintext. By default,
  // forbid that only if credentials are set.
  const requiresTls =
    init.requiresTls ?? (settings.auth !== null && givenUrls.every((url) => url === toSecureUrl(url)))
  const environment = requiresTls
    ? { ...init.environment, transport: withForcedTls(init.environment.transport) }
    : init.environment
  const { clock, random, log } = environment
  const bootstrapUrls = requiresTls ? givenUrls.map(toSecureUrl) : givenUrls
  const view = new ClusterView()
  const connections = new Connections({
    environment,
    settings,
    software: CLIENT_SOFTWARE,
    clusterId: () => view.clusterId,
    onMetadataChange: (change) => {
      context.metadata.applyMetadataChange(change)
      for (const member of context.groupMemberListeners.values()) member.applyMetadataChange(change)
    },
    onGroupChanged: (memberId) => context.groupMemberListeners.get(memberId)?.heartbeatNow(),
  })
  const anyBroker = new AnyBrokerSender({ clock, random, connections, view, bootstrapUrls })
  const metadata = new MetadataCache({ clock, random, log, settings, anyBroker, view })
  const calls = new ClusterRequests({ clock, random, settings, connections, anyBroker, view })
  const context: ClientContext = {
    environment,
    settings,
    connections,
    anyBroker,
    metadata,
    calls,
    fetchSessionIds: new FetchSessionIds(),
    abortListeners: new SharedAbortListeners(),
    groupMemberListeners: new Map(),
  }
  return context
}

export function closeClientContext({ metadata, calls, connections }: ClientContext): Promise<void> {
  metadata.close()
  calls.close()
  return connections.close()
}
