// The third step in building a broker (see wiring.ts): the list of its features. A feature is any part of the broker beyond
// hosting replicas and serving produce and fetch. Each gets the same context (feature/broker-feature.ts), and then the
// components of earlier features that it needs.
import type { MetadataOffset } from '../model/ids.ts'
import { TransactionVerifier } from './coordinator-runtime/transaction-verifier.ts'
import { cutFeature } from './cut/cut-feature.ts'
import { erasureFeature } from './erasure/erasure-feature.ts'
import type { BrokerContext, BrokerFeature } from './feature/broker-feature.ts'
import type { GroupCoordinator } from './groups/group-coordinator.ts'
import { groupsFeature } from './groups/groups-feature.ts'
import type { LagTrends } from './groups/lag-trends.ts'
import type { HostingBroker } from './host-partitions.ts'
import { jobsFeature } from './jobs/jobs-feature.ts'
import { type KeysFeature, keysFeature } from './keys/keys-feature.ts'
import { journalErasures } from './object-storage/backup/journal-erasures.ts'
import { RemoteStorage } from './object-storage/remote-storage.ts'
import type { QueueRetention } from './queues/queue-retention.ts'
import { queuesFeature } from './queues/queues-feature.ts'
import type { ShareManager } from './queues/share-manager.ts'
import { ProducerIdAllocator } from './requests/producer-id-flow.ts'
import { type StandbyFeature, standbyFeature } from './standby/standby-feature.ts'
import type { TimerCoordinator } from './timers/timer-coordinator.ts'
import { timersFeature } from './timers/timers-feature.ts'
import type { MarkerWriterOptions } from './transactions/marker-writer.ts'
import { type TransactionsFeature, transactionsFeature } from './transactions/transactions-feature.ts'
import { CutOffCheck } from './upkeep/cut-off-check.ts'
import { LogMaintenance } from './upkeep/log-maintenance.ts'
import type { LateBinding } from './wiring.ts'

/** A `HostingBroker`, plus the list of features and those of their components that the rest of the node uses. */
export interface WholeBroker
  extends HostingBroker,
    Pick<TransactionsFeature, 'transactions' | 'markers' | 'abortHangingTransaction'> {
  /** Features are built, started, notified and stopped in this order. */
  readonly features: readonly BrokerFeature[]
  readonly maintenance: LogMaintenance
  readonly cutOffCheck: CutOffCheck
  readonly producerIds: ProducerIdAllocator
  readonly verifier: TransactionVerifier
  readonly groups: GroupCoordinator
  readonly lagTrends: LagTrends
  readonly shares: ShareManager
  readonly queueRetention: QueueRetention
  readonly timers: TimerCoordinator
  readonly keys: KeysFeature
  readonly standby: StandbyFeature
  readonly remote: RemoteStorage
}

/** @param late gives callbacks the components that are built after them. Its `get` works once the whole broker is built. */
export function addFeatures(broker: HostingBroker, late: LateBinding): WholeBroker {
  const { settings, directory, pointGuard, controllerImage, lease, lifecycle, controllerChannel } = broker
  const { counters, budget, lagMeter, listOffsets, metadataNotifier, keyIndexes: indexes } = broker
  const maintenance = createMaintenance(broker, late)
  const { clockCheck, voterClockReader, letters } = maintenance
  const context = (): BrokerContext => createContext(broker, clockCheck)
  const blockBase = (): number => broker.newestImage().producerIdBase
  const producerIds = new ProducerIdAllocator({ lifecycle, controllerChannel, settings, blockBase })
  const verifier = new TransactionVerifier(broker.peers)
  const onSteppedAside = (): void => late.get().events.onRolesChanged()
  const onAppended: MarkerWriterOptions['onAppended'] = (...marker) => late.get().timers.onMarker(...marker)
  const storedMetadataOffset = (): MetadataOffset | null => controllerImage()?.metadataOffset ?? null
  const onChange = (): void => lifecycle.heartbeatNow()
  const standbyParts = { pointGuard, directory, storedMetadataOffset, controllerImage, onChange }
  const location = { dataPath: directory.path, advertisedUrl: broker.identity.url }
  const storeParts = {
    ...broker.remoteReaders,
    location,
    spareBytes: () => directory.spareBytes,
    isSidelined: () => broker.vitals.sidelined !== null,
  }
  const { authorizer } = broker.guard
  const features: BrokerFeature[] = []
  const add = <F extends BrokerFeature>(feature: F): F => {
    features.push(feature)
    return feature
  }

  add(maintenance)
  const cutOffCheck = add(new CutOffCheck({ ...context(), lease, metadataNotifier, onSteppedAside }))
  const { groups, lagTrends } = add(groupsFeature(context(), { verifier, lagMeter, authorizer }))
  const { transactions, markers, abortHangingTransaction } = add(
    transactionsFeature(context(), { producerIds, groups, onAppended }),
  )
  const queues = add(queuesFeature(context(), { groups, budget, listOffsets, counters }))
  const { shares, inspector, jobErrors, erasedJobs, retention: queueRetention } = queues
  const { timers } = add(timersFeature(context(), { transactions, verifier, voterClockReader }))
  const journal = journalErasures.bind(null, { ...broker, ...broker.remoteReaders })
  const keys = add(keysFeature(context(), { counters, budget, indexes, erasedJobs, shares, timers, journal }))
  add(jobsFeature(context(), { keys, shares, inspector, timers, listOffsets }))
  add(erasureFeature(context(), { directory, jobErrors, letters }))
  add(cutFeature(context(), transactions))
  const standby = add(standbyFeature({ ...context(), ...standbyParts }))
  const remote = add(new RemoteStorage({ ...context(), ...storeParts, groups, timers, queueRetention }))

  const coordinators = { groups, lagTrends, transactions, markers, abortHangingTransaction, timers, shares }
  const others = { maintenance, cutOffCheck, producerIds, verifier, queueRetention, keys, standby, remote }
  return { ...broker, features, ...coordinators, ...others }
}

/** Each context has a task scope of its own. */
function createContext(broker: HostingBroker, clockCheck: BrokerContext['clockCheck']): BrokerContext {
  const { nodeId, environment, settings, tasks, peers, registry, controllerChannel, brokerEpoch } = broker
  const { newestImage, freshImage, whenApplied } = broker
  const metadata = { image: () => registry.appliedImage, newestImage, freshImage, whenApplied }
  const components = { peers, registry, controllerChannel, clockCheck }
  return { nodeId, environment, settings, tasks: tasks.child(), brokerEpoch, ...components, ...metadata }
}

/** Builds the feature that maintains the logs. It gets no context, because it creates the clock check that every context contains. */
function createMaintenance(broker: HostingBroker, late: LateBinding): LogMaintenance {
  return new LogMaintenance({
    ...broker,
    remoteReads: broker.remoteReaders.remoteReads,
    tasks: broker.tasks.child(),
    queueRetention: () => late.get().queueRetention,
    requestTieredRetention: (partition) => late.get().remote.tiering.requestRetention(partition),
  })
}
