// One broker: its constructor builds every component, and its methods start them, pass events between them, and stop them. The paths of a
// produce and of a fetch request are described in requests/produce-handler.ts and fetch/fetch-handler.ts.
//
// A *feature* is a part on top of replication, such as groups or queues (feature/broker-feature.ts). The *lease* is the time for which the
// broker may serve clients without news from the controller. A *standby* is a node that copies every partition for disaster recovery.

import type { TaskScope } from '../base/async/task-scope.ts'
import { ThresholdWaiters } from '../base/async/waiting.ts'
import { type ClusterImage, isBrokerActive, ordinaryBrokers } from '../core/metadata/cluster-image.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../formats/protocol/api.ts'
import { describeQuorum } from '../formats/protocol/cluster-admin.ts'
import type { describeConfigs } from '../formats/protocol/configs.ts'
import { KeyIndexes } from '../io/storage/keys/key-indexes.ts'
import type { LogDirectory } from '../io/storage/log-directory.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeId, TopicPartition } from '../model/ids.ts'
import type { NodeFinding } from '../model/problems.ts'
import { NO_METADATA_YET_MESSAGE } from '../model/quorum-texts.ts'
import { type InternalTopicFactors, internalTopicFactorsOf } from '../model/topic-replication.ts'
import type { SecurityServices } from '../security/guard.ts'
import { type BrokerContext, type BrokerNodeOptions, createBrokerContext } from './cluster/broker-context.ts'
import { BrokerLifecycle } from './cluster/broker-lifecycle.ts'
import { LeaseKeeper } from './cluster/lease-keeper.ts'
import { type ImageChange, MetadataFollower } from './cluster/metadata-follower.ts'
import { PeerProber } from './cluster/peer-prober.ts'
import type { Peers } from './cluster/peers.ts'
import type { BrokerCounters } from './common/broker-counters.ts'
import type { BrokerEnvironment, BrokerSettings } from './common/broker-environment.ts'
import { TransactionVerifier } from './coordinator-runtime/transaction-verifier.ts'
import { cutFeature } from './cut/cut-feature.ts'
import { erasureFeature } from './erasure/erasure-status.ts'
import { beforeRecordDeletion, beforeTopicDeletion } from './erasure/marker-deletion.ts'
import type { BrokerFeature, FeatureContext, FeatureMemory } from './feature/broker-feature.ts'
import { LeadershipConfirmer } from './feature/leadership-confirmer.ts'
import { ConsumerFetch } from './fetch/consumer-fetch.ts'
import { FollowerFetch } from './fetch/follower-fetch.ts'
import { ResponseMemoryBudget } from './fetch/response-memory-budget.ts'
import { ReassignmentThrottle } from './following/reassignment-throttle.ts'
import { ReplicaFetchers } from './following/replica-fetchers.ts'
import type { GroupCoordinator } from './groups/group-coordinator.ts'
import { groupsFeature } from './groups/groups-feature.ts'
import type { LagTrends } from './groups/lag-trends.ts'
import { jobsFeature } from './jobs/jobs-feature.ts'
import { type KeysFeature, keysFeature } from './keys/keys-feature.ts'
import { journalErasures } from './object-storage/backup/journal-erasures.ts'
import { createRemoteReaders, RemoteStorage } from './object-storage/remote-storage.ts'
import { FollowerLivenessTracker, FollowerNotifier, LagCheck } from './partition/follower-checks.ts'
import { IsrProposer } from './partition/isr-proposer.ts'
import { LogConflicts } from './partition/log-conflicts.ts'
import type { PartitionContext } from './partition/partition.ts'
import { type HostingContext, PartitionRegistry } from './partition/partition-registry.ts'
import type { QueueRetention } from './queues/queue-retention.ts'
import { queuesFeature } from './queues/queues-feature.ts'
import type { ShareManager } from './queues/share-manager.ts'
import { FailoverMetadataDelay, MetadataNotifier, StalledClients } from './requests/cluster-metadata.ts'
import { DeleteRecordsHandler } from './requests/delete-records.ts'
import { describeResourceConfigs } from './requests/describe-configs.ts'
import { forwardToController } from './requests/forward-to-controller.ts'
import { LagMeter } from './requests/lag-meter.ts'
import { ListOffsetsHandler } from './requests/list-offsets.ts'
import { IndexBackpressure, ProduceHandler } from './requests/produce-handler.ts'
import { ProducerIdAllocator } from './requests/producer-ids.ts'
import { type StandbyFeature, standbyFeature } from './standby/standby-feature.ts'
import { TimerCoordinator } from './timers/timer-coordinator.ts'
import { timersFeature } from './timers/timers-feature.ts'
import type { MarkerListener } from './transactions/marker-writer.ts'
import { type TransactionsFeature, transactionsFeature } from './transactions/transactions-feature.ts'
import type { RemovalBlocker } from './upkeep/compaction-peers.ts'
import { CutOffCheck } from './upkeep/cut-off-check.ts'
import { LogMaintenance } from './upkeep/log-maintenance.ts'

export class BrokerNode {
  readonly context: HostingContext
  readonly nodeId: NodeId
  readonly environment: BrokerEnvironment
  readonly settings: BrokerSettings
  readonly directory: LogDirectory
  readonly guard: SecurityServices
  readonly peers: Peers
  readonly tasks: TaskScope
  readonly counters: BrokerCounters

  // Membership in the cluster.
  readonly lease: LeaseKeeper
  readonly metadataNotifier: MetadataNotifier
  readonly #prober: PeerProber
  readonly #metadataFollower: MetadataFollower
  /** Those who wait until clients see a metadata offset. */
  readonly #metadataWaiters: ThresholdWaiters
  readonly #lifecycle: BrokerLifecycle
  readonly #stalledClients: StalledClients
  #wasDiskFull = false

  // Replication.
  readonly registry: PartitionRegistry
  readonly fetchers: ReplicaFetchers
  readonly #leaderThrottle: ReassignmentThrottle
  readonly #followerThrottle: ReassignmentThrottle
  readonly #liveness: FollowerLivenessTracker
  readonly #lagCheck: LagCheck
  readonly #isrProposer: IsrProposer

  // Request handlers.
  readonly responseBudget: ResponseMemoryBudget
  readonly produce: ProduceHandler
  readonly fetch: ConsumerFetch
  readonly followerFetch: FollowerFetch
  readonly listOffsets: ListOffsetsHandler
  readonly deleteRecords: DeleteRecordsHandler
  readonly lagMeter: LagMeter
  readonly producerIds: ProducerIdAllocator
  /** Delays Kafka's Metadata responses during a failover, until the new leader is known. */
  readonly metadataDelay: FailoverMetadataDelay

  /** Features are built, started, notified and stopped in this order. */
  readonly features: BrokerFeature[] = []
  readonly maintenance: LogMaintenance
  readonly cutOffCheck: CutOffCheck
  readonly groups: GroupCoordinator
  readonly lagTrends: LagTrends
  readonly transactions: TransactionsFeature['transactions']
  readonly markers: TransactionsFeature['markers']
  readonly abortHangingTransaction: TransactionsFeature['abortHangingTransaction']
  readonly shares: ShareManager
  readonly queueRetention: QueueRetention
  readonly timers: TimerCoordinator
  readonly keys: KeysFeature
  readonly standby: StandbyFeature
  readonly remote: RemoteStorage

  /** Sends nothing and opens no log. Some callbacks use a component that is built later, so no constructor may call one. */
  // biome-ignore lint/complexity/noExcessiveLinesPerFunction: The order of construction reads best as one list.
  constructor(options: BrokerNodeOptions) {
    const context = createBrokerContext(options, {
      brokerEpoch: () => this.#lifecycle.brokerEpoch,
      image: () => this.registry.appliedImage,
      newestImage: () => this.#metadataFollower.image,
      heartbeatNow: () => this.#lifecycle.heartbeatNow(),
    })
    const { environment, settings, directory, guard, tasks, counters } = context
    const { clock } = environment
    this.nodeId = context.nodeId
    this.environment = environment
    this.settings = settings
    this.directory = directory
    this.guard = guard
    this.peers = context.peers
    this.tasks = tasks
    this.counters = counters
    /** A context with a task scope of its own. */
    const scoped = <Context extends BrokerContext>(of: Context): Context => ({ ...of, tasks: tasks.child() })

    // Membership in the cluster.
    this.#prober = new PeerProber(context)
    this.lease = new LeaseKeeper(scoped(context), (target) => this.#maximalIsrOf(target))
    this.#metadataFollower = new MetadataFollower(scoped(context), this.lease, (change) =>
      this.#onImageFetched(change),
    )
    this.#lifecycle = new BrokerLifecycle(scoped(context), this.#prober, {
      registry: () => this.registry,
      standbyReport: () => this.standby.keeper.report,
    })
    this.#metadataWaiters = new ThresholdWaiters(clock)
    this.metadataNotifier = new MetadataNotifier(context)
    this.#stalledClients = new StalledClients(context)

    // Replication.
    this.#leaderThrottle = new ReassignmentThrottle(context, () => settings.leaderThrottledBytesPerSecond)
    this.#followerThrottle = new ReassignmentThrottle(
      context,
      () => settings.followerThrottledBytesPerSecond,
      () => this.standby.keeper.isFirstCopy,
    )
    this.fetchers = new ReplicaFetchers(context, this.#followerThrottle)
    this.#liveness = new FollowerLivenessTracker(context, this.#prober, () => this.#lagCheck.checkAllNow())
    this.#lagCheck = new LagCheck(
      clock,
      () => this.registry.hostedPartitions,
      () => this.#onTick(),
    )
    this.#isrProposer = new IsrProposer(context)
    const remoteReaders = createRemoteReaders(
      context,
      (key) => this.registry.find(key)?.highWatermarkWaiters.wakeAll(),
      () => this.remote,
    )
    const indexes = new KeyIndexes({ environment, tasks, maxBytes: settings.keyIndexMaxBytes })
    const partitionContext: PartitionContext = {
      ...context,
      lease: this.lease,
      fetchers: this.fetchers,
      lagCheck: this.#lagCheck,
      followerLiveness: this.#liveness,
      keyIndexes: indexes,
      isrProposer: this.#isrProposer,
      conflicts: new LogConflicts(context),
      followerNotifier: new FollowerNotifier(context),
      remoteReads: remoteReaders.remoteReads,
    }
    this.registry = new PartitionRegistry(partitionContext, {
      historyOf: (image, partition) => remoteReaders.history.of(image, partition),
      onImagePublished: (before, after) => this.#onImagePublished(before, after),
      onRoleChangeAfterPublish: () => this.#onRolesChanged(),
      onCorruption: () => this.#onCorruption(),
    })
    const { registry, freshImage, whenApplied } = this
    const hosting: HostingContext = { ...context, registry, freshImage, whenApplied }
    this.context = hosting

    // The request handlers that features use.
    this.responseBudget = new ResponseMemoryBudget(environment, settings.responsesMaxBytes)
    this.lagMeter = new LagMeter(hosting)
    this.listOffsets = new ListOffsetsHandler(hosting)
    const { responseBudget: budget, lagMeter, listOffsets } = this
    this.followerFetch = new FollowerFetch(hosting, budget, this.#liveness, this.#leaderThrottle)

    // The features.
    const add = <Feature extends BrokerFeature>(feature: Feature): Feature => {
      this.features.push(feature)
      return feature
    }
    // The *clock check* says whether the wall clock can be trusted, so that a wrong clock makes retention delete nothing.
    // This feature gets no `FeatureContext`, because it creates the clock check that is part of one.
    this.maintenance = add(
      new LogMaintenance(scoped(hosting), remoteReaders.remoteReads, {
        queueRetention: () => this.queueRetention,
        requestTieredRetention: (partition) => this.remote.tiering.requestRetention(partition),
      }),
    )
    const { clockCheck, voterClockReader, letters } = this.maintenance
    /** Each feature gets a context of its own, and so its own task scope. */
    const own = (): FeatureContext => ({ ...scoped(hosting), clockCheck })
    const producerIds = new ProducerIdAllocator(context)
    this.producerIds = producerIds
    const verifier = new TransactionVerifier(context.peers)
    // A replica whose lease has expired is *cut off*. The check makes it step aside, which ends the requests that are waiting at it.
    const onSteppedAside = (): void => this.#onRolesChanged()
    this.cutOffCheck = add(new CutOffCheck(own(), this.lease, this.metadataNotifier, onSteppedAside))
    const { groups, lagTrends } = add(groupsFeature(own(), verifier, lagMeter))
    this.groups = groups
    this.lagTrends = lagTrends
    const onAppended: MarkerListener = (...marker) => this.timers.onMarker(...marker)
    const { transactions, markers, abortHangingTransaction } = add(
      transactionsFeature(own(), producerIds, groups, onAppended),
    )
    this.transactions = transactions
    this.markers = markers
    this.abortHangingTransaction = abortHangingTransaction
    const { shares, inspector, jobErrors, retention } = add(queuesFeature(own(), groups, budget, listOffsets))
    this.shares = shares
    this.queueRetention = retention
    const leadership = new LeadershipConfirmer(hosting)
    const timers = new TimerCoordinator(own(), voterClockReader, { transactions, verifier, leadership })
    add(timersFeature(timers))
    this.timers = timers
    const journal = journalErasures.bind(null, context, remoteReaders.stores)
    this.keys = add(keysFeature(own(), { budget, indexes, leadership, shares, timers, jobErrors }, journal))
    add(jobsFeature({ ...own(), keys: this.keys, shares, inspector, listOffsets }))
    add(erasureFeature({ ...own(), jobErrors, letters }))
    // A *cut* is unrelated to being cut off: it is one end offset for each partition, for a backup or a disaster recovery.
    add(cutFeature(own(), transactions))
    this.standby = add(standbyFeature(own()))
    this.remote = add(new RemoteStorage(own(), remoteReaders, { groups, timers, queueRetention: retention }))

    // The other request handlers.
    const backpressure = new IndexBackpressure(hosting, indexes)
    this.metadataDelay = new FailoverMetadataDelay(context, this.fetchers, (timeoutMs) =>
      this.#metadataWaiters.waitUntilReached(this.image.metadataOffset + 1, timeoutMs),
    )
    this.produce = new ProduceHandler(hosting, { verifier, converters: { timers }, backpressure })
    this.fetch = new ConsumerFetch(hosting, budget)
    this.deleteRecords = new DeleteRecordsHandler(hosting, {
      commitLogStart: (partition, offset) => this.remote.tiering.commitLogStart(partition, offset),
      beforeDeletion: (partition, offset, timeoutMs) =>
        beforeRecordDeletion(hosting, partition, offset, timeoutMs),
    })
  }

  /** The metadata image that clients see, which may lag the newest one fetched. */
  get image(): ClusterImage {
    return this.registry.appliedImage
  }

  /** The newest metadata image; briefly ahead of `image` while partitions change their roles. */
  get newestImage(): ClusterImage {
    return this.#metadataFollower.image
  }

  /** null if the broker has lost contact with the active controller. */
  get controllerId(): NodeId | null {
    return this.isMetadataStale ? null : this.context.controllerChannel.controllerId
  }

  get brokerEpoch(): number | null {
    return this.#lifecycle.brokerEpoch
  }

  /**
   * The broker epoch for the clean-shutdown marker, the file that tells the next run that this run stopped cleanly. It is null while the
   * state of the logs is unknown: the previous shutdown was unclean, and this run has not opened all logs yet.
   */
  get cleanBrokerEpoch(): number | null {
    const wasCleanShutdown = this.context.previousRun.cleanShutdown
    if (!this.registry.areStartupLogsOpen && !wasCleanShutdown) return null
    return this.brokerEpoch ?? (wasCleanShutdown ? this.directory.lastBrokerEpoch : null)
  }

  /**
   * Whether a log of this broker may be an old copy, although the controller may elect it as complete. The clean-shutdown marker records
   * this, because a clean stop does not bring an outdated log up to date.
   */
  get hasUnconfirmedLogs(): boolean {
    return this.#lifecycle.hasUnconfirmedLogs
  }

  /** Whether this broker reaches the active controller through another node, because it cannot reach it directly. */
  get isControllerRelayed(): boolean {
    return this.context.controllerChannel.isRelayed
  }

  get featureMemory(): FeatureMemory {
    return Object.assign({}, ...this.features.map((feature) => feature.memory()))
  }

  get internalTopicFactors(): InternalTopicFactors {
    return internalTopicFactorsOf(this.settings)
  }

  /** The problems that the features report. Failing background tasks are not among them, but in `tasks.monitor`. */
  get featureProblems(): readonly NodeFinding[] {
    return this.features.flatMap((feature) => [...(feature.problems?.() ?? [])])
  }

  get compactionBlockers(): readonly RemovalBlocker[] {
    return this.maintenance.compactionPeers.blockers
  }

  get pendingErasureAgesMs(): ReadonlyMap<string, number> {
    return this.maintenance.eraser.pendingAgesMs()
  }

  get fetchSessions(): { readonly count: number; readonly partitions: number; readonly parked: number } {
    const all = [this.fetch.sessions, this.followerFetch.sessions]
    const sum = (count: 'count' | 'partitions' | 'parked'): number =>
      all.reduce((total, sessions) => total + sessions[count], 0)
    return { count: sum('count'), partitions: sum('partitions'), parked: sum('parked') }
  }

  /** Whether this broker is registered, caught up with the metadata and, as far as it knows, unfenced. */
  get isReady(): boolean {
    return !this.tasks.isStopped && this.#isUnfenced()
  }

  get isMetadataStale(): boolean {
    return this.#metadataFollower.isStale
  }

  get isStopped(): boolean {
    return this.tasks.isStopped
  }

  get readiness(): { readonly registered: boolean; readonly caughtUp: boolean; readonly unfenced: boolean } {
    return {
      registered: this.#lifecycle.brokerEpoch !== null,
      // The broker has replayed its own registration and opened the logs of that image.
      caughtUp: this.registry.areStartupLogsOpen,
      unfenced: this.#isUnfenced(),
    }
  }

  /** Throws until the broker has replayed its own registration: before that, clients may have newer metadata (REP-27). */
  requireMetadata(): void {
    if (this.registry.areStartupLogsOpen) return
    const reason = this.#metadataFollower.conflict ?? (this.isMetadataStale ? NO_METADATA_YET_MESSAGE : null)
    const why = reason === null ? '' : ` ${reason}`
    throw new VltavaError('BROKER_FENCED', `Broker ${this.nodeId} is starting.${why}`)
  }

  /** Resolves when `image` has reached the metadata offset and its logs are created or deleted, or after the timeout. */
  readonly whenApplied: FeatureContext['whenApplied'] = async (offset, timeoutMs) => {
    const { clock } = this.environment
    const deadlineMs = clock.monotonicMs() + timeoutMs
    await this.#metadataWaiters.waitUntilReached(offset, timeoutMs)
    await this.registry.whenLogChangesApplied(offset, Math.max(0, deadlineMs - clock.monotonicMs()))
  }

  /** Resolves to an applied image with every change that was committed before the call. */
  readonly freshImage: FeatureContext['freshImage'] = async () => {
    const timeout = { timeoutMs: this.settings.controllerRequestTimeoutMs }
    // describe-quorum is a linearizable read, so its offset includes every change that was committed before this call.
    const { committedOffset } = await this.context.controllerChannel.request(describeQuorum, timeout, timeout)
    await this.#metadataWaiters.waitUntilReached(committedOffset, timeout.timeoutMs)
    if (this.image.metadataOffset >= committedOffset) return this.image
    const detail = `Broker ${this.nodeId} has not applied the latest metadata yet.`
    throw new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
  }

  describeConfigs(request: RequestOf<typeof describeConfigs>): ResponseOf<typeof describeConfigs> {
    this.requireMetadata()
    return describeResourceConfigs({ ...this.context, image: this.image }, request)
  }

  /** Forwards a request to the active controller. The request must be within the limits of its schema. */
  forward<A extends AnyApi>(api: A, request: RequestOf<A>): Promise<ResponseOf<A>> {
    return forwardToController(this.context, api, request, {
      store: this.remote.probe,
      beforeForwarding: () => beforeTopicDeletion(this.context, api, request),
    })
  }

  /** Starts the background tasks. The broker serves once `isReady` is true. */
  start(): void {
    this.#lifecycle.start()
    this.#metadataFollower.start()
    this.#lagCheck.start()
    for (const feature of this.features) feature.start?.()
  }

  /** Performs a controlled shutdown, as far as time allows, and then closes all logs. */
  async stop(): Promise<void> {
    if (this.tasks.isStopped) return
    for (const feature of this.features) await feature.beforeShutdown?.()
    await this.#lifecycle.controlledShutdown()
    this.tasks.cancel()
    for (const feature of this.features) feature.stop?.()
    this.#lagCheck.stop()
    this.#isrProposer.stop()
    this.context.controllerChannel.close()
    this.peers.close()
    this.#metadataWaiters.close()
    this.fetchers.stop()
    this.#leaderThrottle.stop()
    await this.registry.stop()
    await this.context.metadataCheckpoint.close()
    // Checkpoint before the logs close, so that the clean-shutdown marker never comes with stale high watermarks.
    await this.maintenance.writeLastCheckpoint()
    await this.registry.close()
    // The tasks are awaited last, because one that waits for a commit ends only when its partition's leadership has ended.
    await this.tasks.stop()
  }

  #maximalIsrOf({ topicId, partition }: TopicPartition): readonly NodeId[] | undefined {
    return this.registry.find(this.registry.keyOf(topicId, partition))?.leader?.stateMachine.isr.maximalIsr
  }

  /** Whether both the last heartbeat response and the applied metadata say that this run of the broker is unfenced. */
  #isUnfenced(): boolean {
    if (this.#lifecycle.isFenced) return false
    const own = this.image.brokers.get(this.nodeId)
    return own !== undefined && own.brokerEpoch === this.brokerEpoch && !own.fenced
  }

  /**
   * New metadata causes two events. An image is *fetched* when it arrives from the controller, and *published* when clients may see it.
   * In between, the partitions get a short time to take the roles that the image gives them.
   */
  #onImageFetched({ after, deletedTopics }: ImageChange): void {
    this.directory.raiseMetadataVersion(after.metadataVersion)
    this.directory.enableJournal().catch(() => {})
    for (const topicId of deletedTopics) {
      this.registry.recordTopicDeletion(topicId)
      this.counters.forget(topicId)
    }
    this.registry.apply(after)
  }

  #onImagePublished(before: ClusterImage, after: ClusterImage): void {
    this.lease.onImagePublished(after)
    this.#adoptClusterId(after)
    this.#applySettings(after)
    this.guard.metadata.update(after)
    this.metadataNotifier.publish(before, after)
    this.#onRolesChanged()
    this.#stalledClients.update()
    // Nobody calls a broker that leads nothing. So its port is tested now, before it gets its leaderships back.
    if (hasBrokerReturned(before, after)) this.#prober.start()
    this.#metadataWaiters.advanceTo(after.metadataOffset)
    // The controller acknowledges a change of users, ACLs or quotas only once the brokers report it as applied.
    if (before.users !== after.users || before.acls !== after.acls || before.quotas !== after.quotas)
      this.#lifecycle.heartbeatNow()
  }

  /** A broker-only node learns its cluster id from its first metadata image. */
  #adoptClusterId({ clusterId }: ClusterImage): void {
    const { directory, environment, adoptsClusterId } = this.context
    if (!adoptsClusterId || clusterId === null || clusterId === directory.clusterId) return
    directory.adoptClusterId(clusterId).catch((error: unknown) => {
      environment.process.fail('the data directory belongs to another cluster', error)
    })
  }

  #applySettings(image: ClusterImage): void {
    const { currentSettings, environment } = this.context
    const { changed, ignored } = currentSettings.onImage(image)
    for (const setting of changed) environment.log.info('setting-changed', { ...setting })
    // This release ignores a dynamic value that it finds invalid, because a newer release may have written it.
    for (const setting of ignored) environment.log.warn('setting-ignored', { ...setting })
    const hasChanged = changed.length > 0
    if (hasChanged) this.maintenance.settingsChanged()
    // Wake throttled fetches: the rate may have changed, or their replica may have joined the ISR.
    if (hasChanged || this.#leaderThrottle.sweep()) this.#leaderThrottle.wake()
    if (hasChanged || this.#followerThrottle.sweep()) this.fetchers.wake()
  }

  /** Runs after each published image, and when a replica takes or leaves a role between two images. */
  #onRolesChanged(): void {
    for (const feature of this.features) feature.onImage?.()
    if (!this.isReady) this.#lifecycle.heartbeatNow()
  }

  #onCorruption(): void {
    this.#lifecycle.heartbeatNow()
    this.maintenance.startRepair()
  }

  /** Called when the node begins or ceases to leave its work to others because of a bad disk, or the disk's fault changes. */
  onVitalsChanged(): void {
    this.#stalledClients.update()
    this.#lifecycle.heartbeatNow()
    this.fetchers.sendKeepalives()
  }

  /** Runs the periodic checks of peers and of the lease, and sends a heartbeat at once when the disk becomes full or gets space again. */
  #onTick(): void {
    this.#liveness.tick()
    this.cutOffCheck.tick()
    if (this.fetchers.checkLeaders(this.#prober.unreachablePeers)) this.#prober.start()
    const isDiskFull = this.directory.readOnlyReason !== null
    if (isDiskFull !== this.#wasDiskFull) this.#lifecycle.heartbeatNow()
    this.#wasDiskFull = isDiskFull
  }
}

function hasBrokerReturned(before: ClusterImage, after: ClusterImage): boolean {
  if (before.brokers === after.brokers) return false
  return ordinaryBrokers(after).some((now) => {
    const earlier = before.brokers.get(now.brokerId)
    return earlier !== undefined && earlier.stateOffset !== now.stateOffset && isBrokerActive(now)
  })
}
