// The shared state of a `Reader`, the small client for browsers that only reads.
import type { CodecName } from '../../base/cpu.ts'
import { AnyBrokerSender } from '../cluster/any-broker.ts'
import { type ClientInit, resolveBootstrap } from '../cluster/bootstrap.ts'
import { ClusterView } from '../cluster/cluster-view.ts'
import { TopicWarnings } from '../cluster/topic-warnings.ts'
import { SharedAbortListeners } from '../common/abort.ts'
import type { ResolvedClientSettings } from '../common/client-options.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import { type ReaderConnection, ReaderConnections } from './reader-connections.ts'

export interface ReaderInit extends ClientInit {
  /** Makes `environment.cpu.codec(name)` available. Returns null if it already is. */
  readonly loadCodec: (name: CodecName) => Promise<void> | null
}

/** State shared by the consumers of one reader. */
export interface ReaderContext extends Pick<ReaderInit, 'loadCodec'> {
  readonly environment: ClientEnvironment
  readonly settings: ResolvedClientSettings
  /** The cluster id and the brokers. Each consumer caches its own topic. */
  readonly view: ClusterView
  readonly connections: ReaderConnections
  readonly anyBroker: AnyBrokerSender<ReaderConnection>
  readonly abortListeners: SharedAbortListeners
  readonly warnings: TopicWarnings
  /** The open consumers, which closing the reader ends. */
  readonly consumers: Set<{ stop(): void }>
}

export function createReaderContext(init: ReaderInit): ReaderContext {
  const { settings, loadCodec } = init
  const { environment, bootstrapUrls } = resolveBootstrap(init)
  const view = new ClusterView()
  const connections = new ReaderConnections(environment, settings, view)
  const anyBroker = new AnyBrokerSender({ ...environment, connections, view, bootstrapUrls })
  return {
    environment,
    settings,
    loadCodec,
    view,
    connections,
    anyBroker,
    abortListeners: new SharedAbortListeners(),
    warnings: new TopicWarnings(environment.log),
    consumers: new Set(),
  }
}
