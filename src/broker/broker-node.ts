// The broker role of a node: constructs, connects, starts and stops its components. `requests/` and `fetch/` serve
// clients and followers, `partition/` hosts the replicas, `following/` fetches from leaders, `cluster/` talks to the controller
// and other brokers. Everything else is a feature (feature/broker-feature.ts), which the constructor adds to one list.

import { InterruptibleSleep } from '../base/async/interruptible-sleep.ts'
import type { TaskScope } from '../base/async/task-scope.ts'
import { ThresholdWaiters } from '../base/async/threshold-waiters.ts'
import { type ClusterImage, isBrokerUnfenced } from '../core/metadata/cluster-image.ts'
import type { CurrentSettings } from '../core/metadata/settings/current-settings.ts'
import { describeQuorum } from '../formats/protocol/quorum-admin.ts'
import type { MetadataCheckpoint } from '../io/storage/directory/metadata-checkpoint.ts'
import { KeyIndexes } from '../io/storage/keys/key-indexes.ts'
import type { LogDirectory } from '../io/storage/log-directory.ts'
import { VltavaError } from '../model/errors.ts'
import type { MetadataOffset } from '../model/ids.ts'
import { JOURNAL_METADATA_VERSION } from '../model/metadata-format-changes.ts'
import type { NodeFinding } from '../model/problems.ts'
import { NO_METADATA_YET_MESSAGE } from '../model/stale-metadata.ts'
import { type InternalTopicFactors, internalTopicFactorsOf } from '../model/topic-replication.ts'
import type { AuthorizingRouter } from '../security/acl/native-authorization.ts'
import type { SecurityServices } from '../security/guard.ts'
import type { BrokerServices } from './broker-flows.ts'
import { BrokerLifecycle } from './cluster/broker-lifecycle.ts'
import { type ControllerAddress, ControllerChannel, knownControllers } from './cluster/controller-channel.ts'
import type { ConnectViaRelay } from './cluster/controller-relay.ts'
import { FollowerLivenessTracker } from './cluster/follower-liveness-tracker.ts'
import { FollowerNotifier } from './cluster/follower-notifier.ts'
import { LeaseKeeper } from './cluster/lease-keeper.ts'
import { MetadataFollower } from './cluster/metadata-follower.ts'
import { MetadataNotifier } from './cluster/metadata-notifier.ts'
import { PeerProber } from './cluster/peer-prober.ts'
import { Peers } from './cluster/peers.ts'
import { BrokerCounters } from './common/broker-counters.ts'
import type {
  BrokerEnvironment,
  BrokerIdentity,
  BrokerSettings,
  ConnectPeer,
} from './common/broker-environment.ts'
import { TransactionVerifier } from './coordinator-runtime/transaction-verifier.ts'
import { cutFeature } from './cut/cut-feature.ts'
import { erasureFeature } from './erasure/erasure-feature.ts'
import type { BrokerContext, BrokerFeature, FeatureMemory } from './feature/broker-feature.ts'
import { ConsumerFetch } from './fetch/consumer-fetch.ts'
import { FollowerFetch } from './fetch/follower-fetch.ts'
import { ResponseMemoryBudget } from './fetch/response-memory-budget.ts'
import { FailoverMetadataDelay } from './following/failover-metadata-delay.ts'
import { ReassignmentThrottle } from './following/reassignment-throttle.ts'
import { ReplicaFetchers } from './following/replica-fetchers.ts'
import type { GroupCoordinator } from './groups/group-coordinator.ts'
import { groupsFeature } from './groups/groups-feature.ts'
import type { LagTrends } from './groups/lag-trends.ts'
import { jobsFeature } from './jobs/jobs-feature.ts'
import { type KeysFeature, keysFeature } from './keys/keys-feature.ts'
import { addNativeHandlers } from './native-handlers.ts'
import { createRemoteReaders, RemoteStorage } from './object-storage/remote-storage.ts'
import { IsrProposer } from './partition/isr-proposer.ts'
import { LagCheck } from './partition/lag-check.ts'
import { LogConflicts } from './partition/log-conflicts.ts'
import type { Partition } from './partition/partition.ts'
import { PartitionRegistry } from './partition/partition-registry.ts'
import type { PointGuard } from './partition/point-guard.ts'
import type { QueueRetention } from './queues/queue-retention.ts'
import { queuesFeature } from './queues/queues-feature.ts'
import { DeleteRecordsHandler } from './requests/delete-records-flow.ts'
import { describeResourceConfigs } from './requests/describe-configs.ts'
import { DescribeReplicasHandler } from './requests/describe-replicas-flow.ts'
import { forwardToController } from './requests/forward-to-controller.ts'
import { IndexBackpressure } from './requests/index-backpressure.ts'
import { LagMeter } from './requests/lag-meter.ts'
import { ListOffsetsHandler } from './requests/list-offsets-flow.ts'
import { ProduceHandler } from './requests/produce-flow.ts'
import { ProducerIdAllocator } from './requests/producer-id-flow.ts'
import { type StandbyFeature, standbyFeature } from './standby/standby-feature.ts'
import type { TimerCoordinator } from './timers/timer-coordinator.ts'
import { timersFeature } from './timers/timers-feature.ts'
import type { MarkerWriterOptions } from './transactions/marker-writer.ts'
import type { TransactionCoordinator } from './transactions/transaction-coordinator.ts'
import { transactionsFeature } from './transactions/transactions-feature.ts'
import type { RemovalBlocker } from './upkeep/compaction-peers.ts'
import { CutOffCheck } from './upkeep/cut-off-check.ts'
import { LogMaintenance } from './upkeep/log-maintenance.ts'

export interface BrokerNodeOptions {
  readonly environment: BrokerEnvironment
  /** The broker stops this scope when it stops. */
  readonly tasks: TaskScope
  readonly settings: BrokerSettings
  /** The broker applies dynamic config changes to these settings. */
  readonly currentSettings: CurrentSettings
  /** Authentication, ACLs and quotas. The broker feeds it each metadata image. */
  readonly guard: SecurityServices
  readonly identity: BrokerIdentity
  readonly directory: LogDirectory
  readonly metadataCheckpoint: MetadataCheckpoint
  readonly pointGuard: PointGuard
  /** Of this node's own controller, which applies only the entries that it has fsynced; null if the node has none. */
  readonly controllerImage: () => ClusterImage | null
  readonly voters: readonly Omit<ControllerAddress, 'isVoter'>[]
  readonly connectPeer: ConnectPeer
  readonly connectVia: ConnectViaRelay
  /**
   * Whether the broker writes the cluster id to the data directory. On a combined node only the controller does, because a node
   * that finds a cluster id but no Raft state assumes that it lost its vote, and joins under a new identity.
   */
  readonly adoptsClusterId: boolean
}

export class BrokerNode {
  readonly tasks: TaskScope
  readonly registry: PartitionRegistry
  readonly fetchers: ReplicaFetchers
  readonly lagMeter: LagMeter
  readonly lagTrends: LagTrends
  readonly counters = new BrokerCounters()
  readonly responseBudget: ResponseMemoryBudget
  readonly groups: GroupCoordinator
  readonly transactions: TransactionCoordinator
  readonly timers: TimerCoordinator
  readonly queueRetention: QueueRetention
  readonly keys: KeysFeature
  readonly remote: RemoteStorage
  readonly standby: StandbyFeature
  readonly cutOffCheck: CutOffCheck
  readonly services: BrokerServices
  readonly #options: BrokerNodeOptions
  readonly #features: BrokerFeature[] = []
  readonly #isrProposerSleeper: InterruptibleSleep
  readonly #controllerChannel: ControllerChannel
  readonly #lifecycle: BrokerLifecycle
  readonly #metadataFollower: MetadataFollower
  readonly #maintenance: LogMaintenance
  readonly #leaderThrottle: ReassignmentThrottle
  readonly #followerThrottle: ReassignmentThrottle
  readonly #followerFetchHandler: FollowerFetch
  readonly #metadataNotifier: MetadataNotifier
  readonly #metadataOffsetWaiters: ThresholdWaiters
  readonly #wasCleanShutdown: boolean
  readonly #lagCheck: LagCheck
  readonly #followerLiveness: FollowerLivenessTracker
  readonly #peerProber: PeerProber
  #wasDiskFull = false

  constructor(options: BrokerNodeOptions) {
    const { environment, settings, identity, directory, currentSettings, guard, connectPeer, connectVia } =
      options
    const { clock, log } = environment
    const { nodeId } = identity
    const { counters } = this
    const brokerEpoch = (): number | null => this.#lifecycle.brokerEpoch
    const newestImage = (): ClusterImage => metadataFollower.image
    const peers = new Peers({ clock, connectPeer, newestImage })
    const { connect } = peers
    const whenApplied = (offset: MetadataOffset, timeoutMs: number): Promise<void> =>
      this.#whenMetadataApplied(offset, timeoutMs)
    const { tasks } = options
    this.tasks = tasks
    this.#options = options
    this.#wasCleanShutdown =
      directory.lastBrokerEpoch !== null && directory.cleanShutdownBrokerEpoch === directory.lastBrokerEpoch
    this.#metadataNotifier = new MetadataNotifier(guard.authorizer)
    this.#isrProposerSleeper = new InterruptibleSleep(clock)
    this.#metadataOffsetWaiters = new ThresholdWaiters(clock)
    // A broker starts without metadata, and the active controller may be a voter that its configuration does not list.
    const voters = (): readonly ControllerAddress[] => {
      const { image } = metadataFollower
      const own = options.controllerImage()
      return knownControllers(options.voters, own && own.metadataOffset > image.metadataOffset ? own : image)
    }
    const controllerChannel = new ControllerChannel({
      environment,
      connectPeer,
      connectVia,
      knownControllers: voters,
      roundTripTimeoutMs: options.settings.roundTripTimeoutMs,
    })
    this.#controllerChannel = controllerChannel

    const throttle = (
      bytesPerSecond: () => number | null,
      isFirstCopy?: () => boolean,
    ): ReassignmentThrottle =>
      new ReassignmentThrottle({ clock, image: () => registry.appliedImage, bytesPerSecond, isFirstCopy })
    this.#leaderThrottle = throttle(() => settings.leaderThrottledBytesPerSecond)
    this.#followerThrottle = throttle(
      () => settings.followerThrottledBytesPerSecond,
      () => this.standby.keeper.isFirstCopy,
    )
    this.fetchers = new ReplicaFetchers({
      nodeId,
      environment,
      settings,
      connect,
      brokerEpoch,
      counters,
      throttle: this.#followerThrottle,
      isDiskFull: () => this.#isDiskFull,
    })
    this.#peerProber = new PeerProber({
      timeoutMs: options.settings.roundTripTimeoutMs,
      tasks,
      log,
      peers,
      brokerIds: () =>
        [...this.image.brokers.values()]
          .filter((broker) => isBrokerUnfenced(broker) && broker.brokerId !== nodeId && !broker.isStandby)
          .map(({ brokerId }) => brokerId),
      onReachabilityChanged: () => this.#lifecycle.heartbeatNow(),
    })
    const followerLiveness = new FollowerLivenessTracker({
      clock,
      fetchWaitMaxMs: () => settings.replicaFetchWaitMaxMs,
      onFollowerSilent: () => this.#peerProber.start(),
    })
    this.#followerLiveness = followerLiveness
    const hostedPartitions = (): Iterable<Partition> => registry.hostedPartitions
    this.#lagCheck = new LagCheck(clock, hostedPartitions, () => this.#checkPeersAndDisk())
    const remoteReaders = createRemoteReaders(
      { environment, tasks, settings, newestImage },
      directory.readBuffers,
      {
        onLoaded: (key): void => registry.find(key)?.highWatermarkWaiters.wakeAll(),
        storage: (): RemoteStorage => this.remote,
      },
    )
    const { remoteReads, history } = remoteReaders
    const keyIndexes = new KeyIndexes({ environment, tasks, maxBytes: settings.keyIndexMaxBytes })
    const lease: LeaseKeeper = new LeaseKeeper({
      nodeId,
      clock,
      peers,
      tasks: tasks.child(),
      durationMs: settings.leaderLeaseMs,
      maximalIsrOf: ({ topicId, partition }) =>
        registry.find(registry.keyOf(topicId, partition))?.leader?.stateMachine.isr.maximalIsr,
    })
    const registry = new PartitionRegistry({
      lease,
      pointGuard: options.pointGuard,
      tasks,
      nodeId,
      environment,
      settings,
      directory,
      brokerEpoch,
      followerLiveness,
      isrProposer: new IsrProposer({
        environment,
        controllerChannel,
        sleeper: this.#isrProposerSleeper,
        brokerEpoch,
        counters,
      }),
      conflicts: new LogConflicts({
        nodeId,
        environment,
        mayBeRolledBack: this.#mayBeRolledBack,
        onConflict: () => this.#lifecycle.heartbeatNow(),
      }),
      followerNotifier: new FollowerNotifier({ clock, connect }),
      fetchers: this.fetchers,
      peers,
      lagCheck: this.#lagCheck,
      keyIndexes,
      remoteReads,
      historyOf: (image, partition) => history.of(image, partition),
      onImagePublished: (before, after) => this.#onImagePublished(before, after),
      onRoleChangeAfterPublish: () => this.#onPartitionRolesChanged(),
      onCorruption: () => {
        this.#lifecycle.heartbeatNow()
        this.#maintenance.startRepair()
      },
    })
    this.registry = registry

    const budget = new ResponseMemoryBudget({ clock, log, maxBytes: settings.responsesMaxBytes })
    this.responseBudget = budget
    const fetchOptions = { environment, registry, counters, budget }
    this.lagMeter = new LagMeter({ environment, registry, peers })
    this.#followerFetchHandler = new FollowerFetch({
      ...fetchOptions,
      readBuffers: directory.readBuffers,
      throttle: this.#leaderThrottle,
      followerLiveness,
    })

    this.#maintenance = new LogMaintenance({
      ...options,
      registry,
      peers,
      remoteReads,
      tasks: tasks.child(),
      freshImage: () => this.#freshImage(),
      queueRetention: () => this.queueRetention,
      requestTieredRetention: (partition) => this.remote.tiering.requestRetention(partition),
    })
    const metadataFollower = new MetadataFollower({
      nodeId,
      checkpoint: options.metadataCheckpoint,
      environment,
      controllerChannel,
      tasks: tasks.child(),
      onFetched: (offset, requestedAtMs) => lease.onMetadataFetched(offset, requestedAtMs),
      onImage: ({ after, deletedTopics }) => {
        directory.raiseMetadataVersion(after.metadataVersion)
        if (after.metadataVersion >= JOURNAL_METADATA_VERSION) directory.enableJournal().catch(() => {})
        for (const topicId of deletedTopics) {
          registry.recordTopicDeletion(topicId)
          counters.forget(topicId)
        }
        registry.apply(after)
      },
    })
    this.#metadataFollower = metadataFollower
    this.#lifecycle = new BrokerLifecycle({
      environment,
      settings,
      identity,
      controllerChannel,
      directory,
      registry,
      tasks: tasks.child(),
      prober: this.#peerProber,
      hasUnconfirmedLogs: () => this.hasUnconfirmedLogs,
      appliedMetadata: () => options.metadataCheckpoint.position ?? undefined,
      standbyReport: () => this.standby.keeper.report,
      previousRun: {
        directoryId: directory.directoryId,
        brokerEpoch: directory.lastBrokerEpoch,
        cleanShutdown: this.#wasCleanShutdown,
        appliedMetadata: options.metadataCheckpoint.position ?? undefined,
      },
    })
    const producerIds = new ProducerIdAllocator({
      lifecycle: this.#lifecycle,
      controllerChannel,
      settings,
      blockBase: () => newestImage().producerIdBase,
    })
    const verifier = new TransactionVerifier(peers)
    const listOffsets = new ListOffsetsHandler({ clock, registry })
    const { clockCheck, voterClockReader } = this.#maintenance
    const context = (): BrokerContext => ({
      nodeId,
      environment,
      settings,
      tasks: tasks.child(),
      peers,
      registry,
      controllerChannel,
      clockCheck,
      brokerEpoch,
      image: () => registry.appliedImage,
      newestImage,
      freshImage: () => this.#freshImage(),
      whenApplied,
    })

    // Features are started, notified and stopped in this order.
    this.#add(this.#maintenance)
    this.cutOffCheck = this.#add(
      new CutOffCheck({
        ...context(),
        lease,
        metadataNotifier: this.#metadataNotifier,
        onSteppedAside: () => this.#onPartitionRolesChanged(),
      }),
    )
    const { groups, lagTrends } = this.#add(
      groupsFeature(context(), { verifier, lagMeter: this.lagMeter, authorizer: guard.authorizer }),
    )
    const onAppended: MarkerWriterOptions['onAppended'] = (...marker) => timers.onMarker(...marker)
    const { transactions, markers, abortHangingTransaction } = this.#add(
      transactionsFeature(context(), { producerIds, groups, onAppended }),
    )
    const queues = this.#add(queuesFeature(context(), { groups, budget, listOffsets, counters }))
    const { timers } = this.#add(timersFeature(context(), { transactions, verifier, voterClockReader }))
    const { shares, inspector, jobErrors, erasedJobs } = queues
    this.keys = this.#add(
      keysFeature(context(), { counters, budget, indexes: keyIndexes, erasedJobs, shares, timers }),
    )
    this.#add(jobsFeature(context(), { keys: this.keys, shares, inspector, timers, listOffsets }))
    this.#add(erasureFeature(context(), { directory, jobErrors, letters: this.#maintenance.letters }))
    this.#add(cutFeature(context(), transactions))
    const { pointGuard, controllerImage } = options
    const storedMetadataOffset = (): MetadataOffset | null => controllerImage()?.metadataOffset ?? null
    const onChange = (): void => this.#lifecycle.heartbeatNow()
    this.standby = this.#add(
      standbyFeature({
        ...context(),
        pointGuard,
        directory,
        storedMetadataOffset,
        controllerImage,
        onChange,
      }),
    )
    const location = { dataPath: directory.path, advertisedUrl: identity.url }
    this.remote = this.#add(
      new RemoteStorage({
        ...context(),
        ...remoteReaders,
        groups,
        queueRetention: queues.retention,
        spareBytes: () => directory.spareBytes,
        location,
      }),
    )

    this.groups = groups
    this.lagTrends = lagTrends
    this.transactions = transactions
    this.timers = timers
    this.queueRetention = queues.retention

    const backpressure = new IndexBackpressure({ environment, registry, indexes: keyIndexes })
    this.services = {
      nodeId,
      environment,
      settings,
      registry,
      lease,
      directory,
      guard,
      get image() {
        return registry.appliedImage
      },
      get newestImage() {
        return metadataFollower.image
      },
      peers,
      groups,
      transactions,
      shares: queues.shares,
      timers,
      markers,
      abortHangingTransaction,
      metadataDelay: new FailoverMetadataDelay({
        clock,
        disconnectedLeaders: () => this.fetchers.connectionLostAtMsByLeader,
        images: () => ({ applied: registry.appliedImage, newest: metadataFollower.image }),
        isStopped: () => this.tasks.isStopped,
        waitForNextImage: (timeoutMs) =>
          this.#metadataOffsetWaiters.waitUntilReached(this.image.metadataOffset + 1, timeoutMs),
      }),
      produce: new ProduceHandler({ environment, registry, counters, verifier, timers, backpressure }),
      producerIds,
      fetch: new ConsumerFetch({ ...fetchOptions, tasks: this.tasks, readBuffers: directory.readBuffers }),
      listOffsets,
      describeReplicas: new DescribeReplicasHandler({ registry }),
      deleteRecords: new DeleteRecordsHandler({
        environment,
        registry,
        commitLogStart: (partition, offset) => this.remote.tiering.commitLogStart(partition, offset),
      }),
      describeConfigs: (request) => {
        this.requireMetadata()
        return describeResourceConfigs({ nodeId, image: this.image, currentSettings }, request)
      },
      forward: (api, request) =>
        forwardToController(api, request, {
          clock,
          controllerChannel,
          whenApplied,
          image: () => this.image,
          hasStoreCheckFailed: () => this.remote.probe.hasFailed,
          requireStore: () => this.remote.probe.requireReady(),
        }),
    }
  }

  /** The metadata image that clients see, which may lag the newest one fetched. */
  get image(): ClusterImage {
    return this.registry.appliedImage
  }

  get brokerEpoch(): number | null {
    return this.#lifecycle.brokerEpoch
  }

  /**
   * The broker epoch for the clean-shutdown marker. null while the state of the logs is unknown: the previous shutdown was
   * unclean, and this run has not opened all logs yet.
   */
  get cleanBrokerEpoch(): number | null {
    if (!this.registry.areStartupLogsOpen && !this.#wasCleanShutdown) return null
    return this.brokerEpoch ?? (this.#wasCleanShutdown ? this.#options.directory.lastBrokerEpoch : null)
  }

  /** Whether an eligible log may be an old copy. The clean-shutdown marker keeps this, because a stop does not make it current. */
  get hasUnconfirmedLogs(): boolean {
    const { areStartupLogsOpen, conflicts } = this.registry
    return areStartupLogsOpen ? conflicts.hasUnconfirmedLogs : this.#mayBeRolledBack
  }

  get #mayBeRolledBack(): boolean {
    return !this.#wasCleanShutdown || this.#options.directory.hadUnconfirmedLogs
  }

  get isControllerRelayed(): boolean {
    return this.#controllerChannel.isRelayed
  }

  get featureMemory(): FeatureMemory {
    return Object.assign({}, ...this.#features.map((feature) => feature.memory()))
  }

  /** What the features report. `tasks.monitor` has the background tasks that are failing. */
  get internalTopicFactors(): InternalTopicFactors {
    return internalTopicFactorsOf(this.#options.settings)
  }

  get featureProblems(): readonly NodeFinding[] {
    return this.#features.flatMap((feature) => [...(feature.problems?.() ?? [])])
  }

  get compactionBlockers(): readonly RemovalBlocker[] {
    return this.#maintenance.compactionPeers.blockers
  }

  get pendingErasureAgesMs(): ReadonlyMap<string, number> {
    return this.#maintenance.eraser.pendingAgesMs()
  }

  get fetchSessions(): { readonly count: number; readonly partitions: number; readonly parked: number } {
    const all = [this.services.fetch.sessions, this.#followerFetchHandler.sessions]
    const sum = (count: 'count' | 'partitions' | 'parked'): number =>
      all.reduce((total, sessions) => total + sessions[count], 0)
    return { count: sum('count'), partitions: sum('partitions'), parked: sum('parked') }
  }

  /** Whether this broker is registered, caught up with the metadata and, as far as it knows, unfenced. */
  get isReady(): boolean {
    return !this.tasks.isStopped && !this.#lifecycle.isFenced && this.#isUnfencedInImage()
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
      unfenced: !this.#lifecycle.isFenced && this.#isUnfencedInImage(),
    }
  }

  /** Throws until the broker has replayed its own registration: before that, clients may have newer metadata (REP-27). */
  requireMetadata(): void {
    if (this.registry.areStartupLogsOpen) return
    const reason = this.#metadataFollower.conflict ?? (this.isMetadataStale ? NO_METADATA_YET_MESSAGE : null)
    const why = reason === null ? '' : ` ${reason}`
    throw new VltavaError('BROKER_FENCED', `Broker ${this.#options.identity.nodeId} is starting.${why}`)
  }

  /** Starts the background tasks. The broker serves once `isReady` is true. */
  start(): void {
    this.#lifecycle.start()
    this.#metadataFollower.start()
    this.#lagCheck.start()
    for (const feature of this.#features) feature.start?.()
  }

  addHandlers(router: AuthorizingRouter): void {
    for (const feature of this.#features) feature.addHandlers?.(router)
    addNativeHandlers(router, {
      services: this.services,
      identity: this.#options.identity,
      counters: this.counters,
      responseBudget: this.responseBudget,
      lagMeter: this.lagMeter,
      followerFetch: this.#followerFetchHandler,
      compactionPeers: this.#maintenance.compactionPeers,
      metadataNotifier: this.#metadataNotifier,
      requireMetadata: () => this.requireMetadata(),
      controllerId: () => (this.isMetadataStale ? null : this.#controllerChannel.controllerId),
    })
  }

  /** Performs a controlled shutdown, as far as time allows, and then closes all logs. */
  async stop(): Promise<void> {
    if (this.tasks.isStopped) return
    for (const feature of this.#features) await feature.beforeShutdown?.()
    await this.#lifecycle.controlledShutdown()
    this.tasks.cancel()
    for (const feature of this.#features) feature.stop?.()
    this.#lagCheck.stop()
    this.#isrProposerSleeper.stop()
    this.#controllerChannel.close()
    this.services.peers.close()
    this.#metadataOffsetWaiters.close()
    this.fetchers.stop()
    this.#leaderThrottle.stop()
    await this.registry.stop()
    await this.#options.metadataCheckpoint.close()
    // Checkpoint before the logs close, so that the clean-shutdown marker never comes with stale high watermarks.
    await this.#maintenance.writeLastCheckpoint()
    await this.registry.close()
    // Last, because a task that waits for a commit ends only with its leadership.
    await this.tasks.stop()
  }

  #add<F extends BrokerFeature>(feature: F): F {
    this.#features.push(feature)
    return feature
  }

  get #isDiskFull(): boolean {
    return this.#options.directory.readOnlyReason !== null
  }

  #checkPeersAndDisk(): void {
    this.#followerLiveness.tick()
    this.cutOffCheck.tick()
    if (this.fetchers.checkLeaders(this.#peerProber.unreachablePeers)) this.#peerProber.start()
    if (this.#isDiskFull === this.#wasDiskFull) return
    this.#wasDiskFull = this.#isDiskFull
    this.#lifecycle.heartbeatNow()
  }

  #onImagePublished(before: ClusterImage, after: ClusterImage): void {
    this.services.lease.onImagePublished(after)
    this.#adoptClusterId(after)
    this.#applySettings(after)
    this.#options.guard.metadata.update(after)
    this.#metadataNotifier.publish(this.#options.identity.nodeId, { before, after })
    this.#onPartitionRolesChanged()
    this.#metadataOffsetWaiters.advanceTo(after.metadataOffset)
    // Heartbeat now: the controller acknowledges a user, ACL or quota change only once the brokers report it as applied.
    if (before.users !== after.users || before.acls !== after.acls || before.quotas !== after.quotas)
      this.#lifecycle.heartbeatNow()
  }

  #onPartitionRolesChanged(): void {
    for (const feature of this.#features) feature.onImage?.()
    if (!this.isReady) this.#lifecycle.heartbeatNow()
  }

  /** Waits, up to the timeout, until clients see the metadata at `offset` and, unless the disk is slow, its new logs exist. */
  async #whenMetadataApplied(offset: MetadataOffset, timeoutMs: number): Promise<void> {
    const { clock } = this.#options.environment
    const deadlineMs = clock.monotonicMs() + timeoutMs
    await this.#metadataOffsetWaiters.waitUntilReached(offset, timeoutMs)
    await this.registry.whenLogChangesApplied(offset, Math.max(0, deadlineMs - clock.monotonicMs()))
  }

  /** describe-quorum is a linearizable read, so its offset includes every change that was committed before this call. */
  async #freshImage(): Promise<ClusterImage> {
    const timeoutMs = this.#options.settings.controllerRequestTimeoutMs
    const { committedOffset } = await this.#controllerChannel.request(
      describeQuorum,
      { timeoutMs },
      { timeoutMs },
    )
    await this.#metadataOffsetWaiters.waitUntilReached(committedOffset, timeoutMs)
    if (this.image.metadataOffset >= committedOffset) return this.image
    const detail = `Broker ${this.#options.identity.nodeId} has not applied the latest metadata yet.`
    throw new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
  }

  #applySettings(image: ClusterImage): void {
    const { currentSettings, environment } = this.#options
    const { changed, ignored } = currentSettings.onImage(image)
    for (const setting of changed) environment.log.info('setting-changed', { ...setting })
    // A dynamic config value that this release rejects; a newer release may have written it.
    for (const setting of ignored) environment.log.warn('setting-ignored', { ...setting })
    const hasChanged = changed.length > 0
    if (hasChanged) this.#maintenance.settingsChanged()
    // Wake throttled fetches: the rate may have changed, or their replica may have joined the ISR.
    if (hasChanged || this.#leaderThrottle.isOn) this.#leaderThrottle.wake()
    if (hasChanged || this.#followerThrottle.isOn) this.fetchers.wake()
  }

  /** A broker-only node learns its cluster id from its first metadata image. */
  #adoptClusterId({ clusterId }: ClusterImage): void {
    const { directory, environment, adoptsClusterId } = this.#options
    if (!adoptsClusterId || clusterId === null || clusterId === directory.clusterId) return
    directory.adoptClusterId(clusterId).catch((error: unknown) => {
      environment.process.fail('the data directory belongs to another cluster', error)
    })
  }

  #isUnfencedInImage(): boolean {
    const broker = this.image.brokers.get(this.#options.identity.nodeId)
    return broker !== undefined && broker.brokerEpoch === this.#lifecycle.brokerEpoch && !broker.fenced
  }
}
