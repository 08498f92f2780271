// The broker role of a node. It builds the broker in three steps (see wiring.ts), starts and stops it, and reports whether it is
// ready. Its other members are what the server reads for metrics, health checks and the listeners.
//
// In this directory, `requests/` and `fetch/` serve clients and followers, `partition/` hosts the replicas, `following/` fetches
// from leaders, and `cluster/` talks to the controller and to other brokers. add-features.ts lists the features.

import type { ClusterImage } from '../core/metadata/cluster-image.ts'
import type { AnyApi } from '../formats/protocol/api.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeFinding } from '../model/problems.ts'
import { NO_METADATA_YET_MESSAGE } from '../model/stale-metadata.ts'
import { type InternalTopicFactors, internalTopicFactorsOf } from '../model/topic-replication.ts'
import type { AuthorizedHandler, AuthorizingRouter } from '../security/acl/native-policy.ts'
import { addFeatures, type WholeBroker } from './add-features.ts'
import { handleEvents } from './broker-events.ts'
import { type BrokerServices, createServices } from './broker-flows.ts'
import { connectToCluster } from './connect-to-cluster.ts'
import type { FeatureMemory } from './feature/broker-feature.ts'
import { hostPartitions } from './host-partitions.ts'
import { addNativeHandlers, forwardingHandler, type NativeHandlerOptions } from './native-handlers.ts'
import type { RemovalBlocker } from './upkeep/compaction-peers.ts'
import { type BrokerNodeOptions, LateBinding } from './wiring.ts'

export class BrokerNode {
  readonly tasks: WholeBroker['tasks']
  readonly registry: WholeBroker['registry']
  readonly fetchers: WholeBroker['fetchers']
  readonly lagMeter: WholeBroker['lagMeter']
  readonly lagTrends: WholeBroker['lagTrends']
  readonly counters: WholeBroker['counters']
  readonly responseBudget: WholeBroker['budget']
  readonly groups: WholeBroker['groups']
  readonly transactions: WholeBroker['transactions']
  readonly timers: WholeBroker['timers']
  readonly queueRetention: WholeBroker['queueRetention']
  readonly keys: WholeBroker['keys']
  readonly remote: WholeBroker['remote']
  readonly standby: WholeBroker['standby']
  readonly cutOffCheck: WholeBroker['cutOffCheck']
  readonly vitals: WholeBroker['vitals']
  readonly services: BrokerServices
  readonly onVitalsChanged: () => void
  readonly #broker: WholeBroker

  constructor(options: BrokerNodeOptions) {
    const late = new LateBinding()
    const connected = connectToCluster(options, late)
    const hosting = hostPartitions(connected, late)
    const broker = addFeatures(hosting, late)
    this.services = createServices(broker, () => this.requireMetadata())
    const events = handleEvents(broker, () => this.isReady)
    late.bind({ ...broker, events })
    this.onVitalsChanged = () => events.onVitalsChanged()

    this.#broker = broker
    this.tasks = broker.tasks
    this.registry = broker.registry
    this.fetchers = broker.fetchers
    this.lagMeter = broker.lagMeter
    this.counters = broker.counters
    this.responseBudget = broker.budget
    this.groups = broker.groups
    this.lagTrends = broker.lagTrends
    this.transactions = broker.transactions
    this.timers = broker.timers
    this.queueRetention = broker.queueRetention
    this.keys = broker.keys
    this.remote = broker.remote
    this.standby = broker.standby
    this.cutOffCheck = broker.cutOffCheck
    this.vitals = broker.vitals
  }

  /** The metadata image that clients see, which may lag the newest one fetched. */
  get image(): ClusterImage {
    return this.registry.appliedImage
  }

  get brokerEpoch(): number | null {
    return this.#broker.lifecycle.brokerEpoch
  }

  /**
   * The broker epoch for the clean-shutdown marker, the file that tells the next run that this run stopped cleanly. It is null while the
   * state of the logs is unknown: the previous shutdown was unclean, and this run has not opened all logs yet.
   */
  get cleanBrokerEpoch(): number | null {
    const wasCleanShutdown = this.#broker.previousRun.cleanShutdown
    if (!this.registry.areStartupLogsOpen && !wasCleanShutdown) return null
    return this.brokerEpoch ?? (wasCleanShutdown ? this.#broker.directory.lastBrokerEpoch : null)
  }

  /**
   * Whether a log of this broker may be an old copy, although the controller may elect it as complete. The clean-shutdown marker records
   * this, because a clean stop does not bring an outdated log up to date.
   */
  get hasUnconfirmedLogs(): boolean {
    return this.#broker.lifecycle.hasUnconfirmedLogs
  }

  /** Whether this broker reaches the active controller through another node, because it cannot reach it directly. */
  get isControllerRelayed(): boolean {
    return this.#broker.controllerChannel.isRelayed
  }

  get featureMemory(): FeatureMemory {
    return Object.assign({}, ...this.#broker.features.map((feature) => feature.memory()))
  }

  get internalTopicFactors(): InternalTopicFactors {
    return internalTopicFactorsOf(this.#broker.settings)
  }

  /** The problems that the features report. Failing background tasks are not among them, but in `tasks.monitor`. */
  get featureProblems(): readonly NodeFinding[] {
    return this.#broker.features.flatMap((feature) => [...(feature.problems?.() ?? [])])
  }

  get compactionBlockers(): readonly RemovalBlocker[] {
    return this.#broker.maintenance.compactionPeers.blockers
  }

  get pendingErasureAgesMs(): ReadonlyMap<string, number> {
    return this.#broker.maintenance.eraser.pendingAgesMs()
  }

  get fetchSessions(): { readonly count: number; readonly partitions: number; readonly parked: number } {
    const all = [this.services.fetch.sessions, this.#broker.followerFetch.sessions]
    const sum = (count: 'count' | 'partitions' | 'parked'): number =>
      all.reduce((total, sessions) => total + sessions[count], 0)
    return { count: sum('count'), partitions: sum('partitions'), parked: sum('parked') }
  }

  /** Whether this broker is registered, caught up with the metadata and, as far as it knows, unfenced. */
  get isReady(): boolean {
    return !this.tasks.isStopped && this.#isUnfenced()
  }

  get isMetadataStale(): boolean {
    return this.#broker.metadataFollower.isStale
  }

  get isStopped(): boolean {
    return this.tasks.isStopped
  }

  get readiness(): { readonly registered: boolean; readonly caughtUp: boolean; readonly unfenced: boolean } {
    return {
      registered: this.#broker.lifecycle.brokerEpoch !== null,
      // The broker has replayed its own registration and opened the logs of that image.
      caughtUp: this.registry.areStartupLogsOpen,
      unfenced: this.#isUnfenced(),
    }
  }

  /** Throws until the broker has replayed its own registration: before that, clients may have newer metadata (REP-27). */
  requireMetadata(): void {
    if (this.registry.areStartupLogsOpen) return
    const reason =
      this.#broker.metadataFollower.conflict ?? (this.isMetadataStale ? NO_METADATA_YET_MESSAGE : null)
    const why = reason === null ? '' : ` ${reason}`
    throw new VltavaError('BROKER_FENCED', `Broker ${this.#broker.nodeId} is starting.${why}`)
  }

  /** Starts the background tasks. The broker serves once `isReady` is true. */
  start(): void {
    this.#broker.lifecycle.start()
    this.#broker.metadataFollower.start()
    this.#broker.lagCheck.start()
    for (const feature of this.#broker.features) feature.start?.()
  }

  addHandlers(router: AuthorizingRouter): void {
    for (const feature of this.#broker.features) feature.addHandlers?.(router)
    addNativeHandlers(router, this.#handlerOptions)
  }

  forwardingHandler(api: AnyApi): AuthorizedHandler<AnyApi> {
    return forwardingHandler(api, this.#handlerOptions)
  }

  get #handlerOptions(): NativeHandlerOptions {
    return {
      services: this.services,
      broker: this.#broker,
      requireMetadata: () => this.requireMetadata(),
      controllerId: () => (this.isMetadataStale ? null : this.#broker.controllerChannel.controllerId),
    }
  }

  /** Performs a controlled shutdown, as far as time allows, and then closes all logs. */
  async stop(): Promise<void> {
    if (this.tasks.isStopped) return
    for (const feature of this.#broker.features) await feature.beforeShutdown?.()
    await this.#broker.lifecycle.controlledShutdown()
    this.tasks.cancel()
    for (const feature of this.#broker.features) feature.stop?.()
    this.#broker.lagCheck.stop()
    this.#broker.isrSleeper.stop()
    this.#broker.controllerChannel.close()
    this.#broker.peers.close()
    this.#broker.metadataWaiters.close()
    this.fetchers.stop()
    this.#broker.leaderThrottle.stop()
    await this.registry.stop()
    await this.#broker.metadataCheckpoint.close()
    // Checkpoint before the logs close, so that the clean-shutdown marker never comes with stale high watermarks.
    await this.#broker.maintenance.writeLastCheckpoint()
    await this.registry.close()
    // The tasks are awaited last, because one that waits for a commit ends only when its partition's leadership has ended.
    await this.tasks.stop()
  }

  /** Whether both the last heartbeat response and the applied metadata say that this run of the broker is unfenced. */
  #isUnfenced(): boolean {
    if (this.#broker.lifecycle.isFenced) return false
    const own = this.image.brokers.get(this.#broker.nodeId)
    return own !== undefined && own.brokerEpoch === this.brokerEpoch && !own.fenced
  }
}
