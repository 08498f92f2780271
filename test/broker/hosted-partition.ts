// One partition of a broker with a real log and real cores, without the broker around it.

import { expect } from 'vitest'
import type { TaskScope } from '../../src/base/async/task-scope.ts'
import type { PeerProber } from '../../src/broker/cluster/peer-prober.ts'
import type { BrokerEnvironment } from '../../src/broker/common/broker-environment.ts'
import { PointGuard } from '../../src/broker/common/point-guard.ts'
import { ResponseMemoryBudget } from '../../src/broker/fetch/response-memory-budget.ts'
import { FollowerLivenessTracker } from '../../src/broker/partition/follower-checks.ts'
import { LogConflicts } from '../../src/broker/partition/log-conflicts.ts'
import { Partition } from '../../src/broker/partition/partition.ts'
import type { HostingContext, PartitionRegistry } from '../../src/broker/partition/partition-registry.ts'
import type { RemoteTargetState } from '../../src/broker/partition/remote-replica.ts'
import type { TopicLimits } from '../../src/broker/partition/role-context.ts'
import { EMPTY_IMAGE, type PartitionImage } from '../../src/core/metadata/cluster-image.ts'
import { MemoryFileSystem } from '../../src/io/storage/files/memory-file-system.ts'
import type { NodeId, Offset } from '../../src/model/ids.ts'
import { ManualClock } from '../../src/testing/process/manual-clock.ts'
import { batchOf, openTestLog, type TestLogOptions } from '../io/storage/fixtures.ts'
import { testContext } from './test-context.ts'

const REPLICAS = [1, 2]

const FIRST_IMAGE: Omit<PartitionImage, 'isr' | 'leader'> = {
  partition: 0,
  replicas: REPLICAS,
  leaderEpoch: 3,
  partitionEpoch: 4,
  elr: [],
  lastKnownElr: [],
  synced: true,
  droppedTails: [],
  observers: [],
  reassignment: null,
  // So that tests can truncate committed records.
  acceptedLoss: { leaderEpoch: 3, rejoined: [] },
}

const BROKER_STATES = REPLICAS.map(
  (id) => [id, { brokerEpoch: 10 + id, fenced: false, shuttingDown: false }] as const,
)

const LIMITS: TopicLimits = {
  minInsyncReplicas: 2,
  maxMessageBytes: 1_000_000,
  flushMessages: 1,
  cleanupCompacts: false,
}

interface HostingOptions extends TestLogOptions {
  readonly isr?: readonly NodeId[]
  readonly disk?: MemoryFileSystem
  /** Needed once the metadata has a remote log. */
  readonly remote?: Omit<RemoteTargetState, 'remoteLog'>
}

export interface HostedPartition {
  readonly partition: Partition
  readonly clock: ManualClock
  readonly environment: BrokerEnvironment
  readonly tasks: TaskScope
  readonly contacts: FollowerLivenessTracker
  readonly budget: ResponseMemoryBudget
  /** Knows this partition alone. */
  readonly registry: PartitionRegistry
  readonly context: HostingContext
  /** Metadata says something else of the partition from now on. */
  readonly update: (change: Partial<PartitionImage>, limits?: Partial<TopicLimits>) => Promise<void>
  /** The other replica says that it has fsynced everything below the offset. */
  readonly followerReaches: (offset: Offset, lastFetchedEpoch?: number) => void
  /** Whether something happened since this was asked last that makes it be looked at. */
  unsettled(): boolean
}

/**
 * Broker 1 hosts the partition with 5 records of epoch 2, of which it knows 2 to be committed. Record n has the time
 * 1,000 + 10 n. In epoch 3 it leads, or follows broker 2.
 */
export async function hostedPartition(
  leader: NodeId,
  { isr = REPLICAS, disk = new MemoryFileSystem(), remote, ...options }: HostingOptions = {},
): Promise<HostedPartition> {
  const { log } = await openTestLog(disk, options)
  for (let offset = 0; offset < 5; offset++) {
    await log.appendAsLeader(batchOf({ text: `${offset}`, timestampMs: 1_000 + 10 * offset }), 2).written
  }
  await log.flush()
  const clock = new ManualClock()
  const context = testContext({
    environment: { clock },
    settings: { replicaLagTimeMaxMs: 30_000, replicaFetchWaitMaxMs: 500 },
    directory: {
      lowerHighWatermark: () => null,
      readBuffers: { isLent: () => false, isRecyclable: () => false, recycle() {} },
    },
  })
  const { environment, tasks } = context
  const contacts = new FollowerLivenessTracker(context, { start() {} } as PeerProber, () => {})
  let isUnsettled = false
  const tickUntilIdle = (): void => {
    isUnsettled = true
  }
  const ignore = (): void => {}
  const conflicts = new LogConflicts(context)
  const partitionContext = testContext({
    ...context,
    lease: { hasExpired: () => false, possibleLeaders: () => [] },
    pointGuard: new PointGuard(
      { write: async () => {}, remove: async () => {}, copies: { save: () => expect.unreachable() } },
      null,
      environment.log,
    ),
    conflicts,
    isrProposer: { propose: ignore },
    followerLiveness: contacts,
    followerNotifier: { notify: ignore },
    fetchers: { follow: () => ({ reportFlush: ignore, markChanged: ignore }), unfollow: ignore },
    lagCheck: { tickUntilIdle },
  })
  const partition = new Partition(partitionContext, log, 2)
  const registry = {
    appliedImage: EMPTY_IMAGE,
    keyOf: () => partition.key,
    require: () => partition,
    find: () => partition,
    conflicts,
    whenLogCreated: () => null,
  } as unknown as PartitionRegistry
  let image: PartitionImage = { ...FIRST_IMAGE, isr, leader }
  const update = (change: Partial<PartitionImage>, limits: Partial<TopicLimits> = {}): Promise<void> => {
    image = { ...image, ...change }
    return partition.update({
      image,
      brokerEpoch: 11,
      brokers: new Map(BROKER_STATES),
      limits: { ...LIMITS, ...limits },
      remote: image.remoteLog && { ...remote!, remoteLog: image.remoteLog },
    })
  }
  await update({})
  return {
    update,
    partition,
    clock,
    environment,
    tasks,
    contacts,
    budget: new ResponseMemoryBudget(environment, 256 * 1024 * 1024),
    registry,
    context: { ...context, registry },
    followerReaches(offset, lastFetchedEpoch = 2) {
      partition.requireLeader().followerFetched({
        replicaId: 2,
        brokerEpoch: 12,
        currentLeaderEpoch: 3,
        fetchOffset: offset,
        flushedOffset: offset,
        lastFetchedEpoch,
        nowMs: clock.monotonicMs(),
      })
    },
    unsettled() {
      const was = isUnsettled
      isUnsettled = false
      return was
    },
  }
}
