// The second step in building a broker (see wiring.ts): the components that host its replicas. The registry holds the partitions
// and gives each the role that the metadata assigns. The fetchers copy records from leaders, `followerFetch` serves the followers
// of this broker, and the lag check finds followers that have fallen behind. No log is opened until metadata arrives.
import { InterruptibleSleep } from '../base/async/interruptible-sleep.ts'
import { ThresholdWaiters } from '../base/async/threshold-waiters.ts'
import { describeQuorum } from '../formats/protocol/quorum-admin.ts'
import { KeyIndexes } from '../io/storage/keys/key-indexes.ts'
import { VltavaError } from '../model/errors.ts'
import { FollowerLivenessTracker } from './cluster/follower-liveness-tracker.ts'
import { FollowerNotifier } from './cluster/follower-notifier.ts'
import { MetadataNotifier } from './cluster/metadata-notifier.ts'
import { BrokerCounters } from './common/broker-counters.ts'
import type { ConnectedBroker } from './connect-to-cluster.ts'
import type { BrokerContext } from './feature/broker-feature.ts'
import { FollowerFetch } from './fetch/follower-fetch.ts'
import { ResponseMemoryBudget } from './fetch/response-memory-budget.ts'
import { ReassignmentThrottle } from './following/reassignment-throttle.ts'
import { ReplicaFetchers } from './following/replica-fetchers.ts'
import { createRemoteReaders, type RemoteReaders } from './object-storage/remote-storage.ts'
import { IsrProposer } from './partition/isr-proposer.ts'
import { LagCheck } from './partition/lag-check.ts'
import { LogConflicts } from './partition/log-conflicts.ts'
import { PartitionRegistry } from './partition/partition-registry.ts'
import { LagMeter } from './requests/lag-meter.ts'
import { ListOffsetsHandler } from './requests/list-offsets-flow.ts'
import type { LateBinding } from './wiring.ts'

interface Replication {
  readonly counters: BrokerCounters
  readonly fetchers: ReplicaFetchers
  readonly leaderThrottle: ReassignmentThrottle
  readonly followerThrottle: ReassignmentThrottle
  readonly followerLiveness: FollowerLivenessTracker
  readonly lagCheck: LagCheck
  /** The ISR proposer waits on this before a retry, so that a stop can end the wait. */
  readonly isrSleeper: InterruptibleSleep
}

interface MetadataWaits extends Pick<BrokerContext, 'whenApplied' | 'freshImage'> {
  /** Those who wait for a metadata offset. `handleEvents` wakes them when clients see an image with that offset. */
  readonly metadataWaiters: ThresholdWaiters
}

export interface HostingBroker extends ConnectedBroker, Replication, MetadataWaits {
  readonly registry: PartitionRegistry
  readonly keyIndexes: KeyIndexes
  readonly remoteReaders: RemoteReaders
  readonly budget: ResponseMemoryBudget
  readonly followerFetch: FollowerFetch
  readonly lagMeter: LagMeter
  readonly listOffsets: ListOffsetsHandler
  readonly metadataNotifier: MetadataNotifier
}

/** @param late gives callbacks the components that are built after them. Its `get` works once the whole broker is built. */
export function hostPartitions(broker: ConnectedBroker, late: LateBinding): HostingBroker {
  const { nodeId, environment, settings, directory, tasks } = broker
  const { peers, controllerChannel, lifecycle, brokerEpoch } = broker
  const { clock, log } = environment
  const { readBuffers } = directory
  const replication = createReplication(broker, late)
  const { counters, followerLiveness, isrSleeper: sleeper } = replication
  const remoteReaders = createRemoteReaders(broker, readBuffers, {
    onLoaded: (key) => late.get().registry.find(key)?.highWatermarkWaiters.wakeAll(),
    storage: () => late.get().remote,
  })
  const keyIndexes = new KeyIndexes({ environment, tasks, maxBytes: settings.keyIndexMaxBytes })
  const registry = new PartitionRegistry({
    nodeId,
    environment,
    settings,
    directory,
    tasks,
    // On a standby, this keeps changes of the logs from silently invalidating its point.
    pointGuard: broker.pointGuard,
    peers,
    brokerEpoch,
    lease: broker.lease,
    fetchers: replication.fetchers,
    lagCheck: replication.lagCheck,
    followerLiveness,
    keyIndexes,
    isrProposer: new IsrProposer({ environment, controllerChannel, sleeper, brokerEpoch, counters }),
    // In a conflict, a leader lacks records of another replica that may be committed. The heartbeat reports it to the controller.
    // `mayBeRolledBack` means that this broker cannot rule out that its disk is an old copy, as after an unclean stop.
    conflicts: new LogConflicts({
      nodeId,
      environment,
      mayBeRolledBack: broker.previousRun.mayBeRolledBack,
      onConflict: () => lifecycle.heartbeatNow(),
    }),
    followerNotifier: new FollowerNotifier({ clock, connect: peers.connect }),
    remoteReads: remoteReaders.remoteReads,
    historyOf: (image, partition) => remoteReaders.history.of(image, partition),
    onImagePublished: (before, after) => late.get().events.onImagePublished(before, after),
    onRoleChangeAfterPublish: () => late.get().events.onRolesChanged(),
    onCorruption: () => late.get().events.onCorruption(),
  })
  const budget = new ResponseMemoryBudget({ clock, log, maxBytes: settings.responsesMaxBytes })
  const fetchOptions = { environment, registry, counters, budget, readBuffers, followerLiveness }
  return {
    ...broker,
    ...replication,
    registry,
    keyIndexes,
    remoteReaders,
    budget,
    lagMeter: new LagMeter({ environment, registry, peers }),
    followerFetch: new FollowerFetch({ ...fetchOptions, throttle: replication.leaderThrottle }),
    listOffsets: new ListOffsetsHandler({ clock, registry }),
    metadataNotifier: new MetadataNotifier(broker.guard.authorizer),
    ...metadataWaits(broker, registry),
  }
}

/** Builds the components of replication that all partitions share. */
function createReplication(broker: ConnectedBroker, late: LateBinding): Replication {
  const { nodeId, environment, settings, directory, peers, prober, brokerEpoch } = broker
  const { clock } = environment
  const counters = new BrokerCounters()
  const throttle = (bytesPerSecond: () => number | null, isFirstCopy?: () => boolean): ReassignmentThrottle =>
    new ReassignmentThrottle({
      clock,
      image: () => late.get().registry.appliedImage,
      bytesPerSecond,
      isFirstCopy,
    })
  const leaderThrottle = throttle(() => settings.leaderThrottledBytesPerSecond)
  const followerThrottle = throttle(
    () => settings.followerThrottledBytesPerSecond,
    () => late.get().standby.keeper.isFirstCopy,
  )
  const fetchers = new ReplicaFetchers({
    nodeId,
    environment,
    settings,
    connect: peers.connect,
    brokerEpoch,
    counters,
    throttle: followerThrottle,
    disk: () => ({ diskFull: directory.readOnlyReason !== null, diskFault: broker.vitals.sidelined?.fault }),
  })
  const followerLiveness = new FollowerLivenessTracker({
    clock,
    fetchWaitMaxMs: () => settings.replicaFetchWaitMaxMs,
    onFollowerSilent: () => prober.start(),
    onFollowerSidelined: () => lagCheck.checkAllNow(),
  })
  const lagCheck = new LagCheck(
    clock,
    () => late.get().registry.hostedPartitions,
    () => late.get().events.onTick(),
  )
  const isrSleeper = new InterruptibleSleep(clock)
  return { counters, fetchers, leaderThrottle, followerThrottle, followerLiveness, lagCheck, isrSleeper }
}

/**
 * `whenApplied` waits until this broker has applied a metadata offset, or the timeout has passed. `freshImage` returns an image with every
 * change that was committed before the call.
 */
function metadataWaits(broker: ConnectedBroker, registry: PartitionRegistry): MetadataWaits {
  const { nodeId, settings, controllerChannel } = broker
  const { clock } = broker.environment
  const waiters = new ThresholdWaiters(clock)
  return {
    metadataWaiters: waiters,
    async whenApplied(offset, timeoutMs) {
      const deadlineMs = clock.monotonicMs() + timeoutMs
      await waiters.waitUntilReached(offset, timeoutMs)
      await registry.whenLogChangesApplied(offset, Math.max(0, deadlineMs - clock.monotonicMs()))
    },
    async freshImage() {
      const timeout = { timeoutMs: settings.controllerRequestTimeoutMs }
      // describe-quorum is a linearizable read, so its offset includes every change that was committed before this call.
      const { committedOffset } = await controllerChannel.request(describeQuorum, timeout, timeout)
      await waiters.waitUntilReached(committedOffset, timeout.timeoutMs)
      if (registry.appliedImage.metadataOffset >= committedOffset) return registry.appliedImage
      const detail = `Broker ${nodeId} has not applied the latest metadata yet.`
      throw new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
    },
  }
}
