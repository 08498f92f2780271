// The class behind `client.admin`.
//
// `startCall` starts the timeout of a method, and ties its requests to its `signal`. A method that changes something continues with `run`,
// which makes an error indefinite if the change may have been applied. The second argument of `run` is the error with which the cluster
// refuses the retry of a change that it has applied already.
import { readMetadataLog } from '../../formats/protocol/cluster-admin.ts'
import { changeReplicaRole } from '../../formats/protocol/reassignments.ts'
import { createPartitions, deleteTopic } from '../../formats/protocol/topics.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ClusterId, MetadataOffset, NodeId, Offset, PartitionIndex } from '../../model/ids.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'
import { CONTROLLER } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import type { PartitionOffsets } from '../cluster/partition-offsets.ts'
import {
  booleanOption,
  integerOption,
  type OptionsInput,
  requireNonNegativeInteger,
  requireObject,
  requireTopicName,
  resolveOptions,
  showValue,
} from '../common/options.ts'
import type { TopicPartition } from '../common/records.ts'
import { AclAdmin } from './acl-admin.ts'
import { startCall, TIMEOUT_OPTIONS, type TimeoutOptions } from './admin-call.ts'
import { BrokerAdmin } from './broker-admin.ts'
import { ClusterAdmin } from './cluster-admin.ts'
import { ClusterSummaryAdmin } from './cluster-summary-admin.ts'
import {
  type AlterConfigsOptions,
  alterConfigsOf,
  type ConfigDescription,
  fetchConfigs,
} from './config-calls.ts'
import { type CreatedTopic, type CreateTopicOptions, createOrCheckTopic } from './create-topic.ts'
import { describeTopic, type TopicDescription, type TopicListing } from './describe-topic.ts'
import {
  carryOutElectionPlans,
  checkElectionPlans,
  type ElectLeadersOptions,
  fetchElectionPlans,
  type LeaderElected,
  type PlanUncleanElectionsOptions,
  requestElections,
  type UncleanElectionPlan,
  type UncleanLeaderElected,
} from './elections.ts'
import { GroupAdmin } from './group-admin.ts'
import {
  acceptLossPlan,
  checkLossPlan,
  checkPartition,
  type DeleteRecordsOptions,
  deletePartitionRecords,
  fetchLossPlan,
  type ListOffsetsOptions,
  listTopicOffsets,
  type RecordLossPlan,
} from './log-calls.ts'
import { awaitPropagation, freshestMetadata, type MaybeStale, staleFlag } from './metadata-freshness.ts'
import { BackupAdmin } from './object-storage/backup-admin.ts'
import { RestoreAdmin } from './object-storage/restore-admin.ts'
import { StoreAdmin } from './object-storage/store-admin.ts'
import { fetchPermissions, type Permissions, type PermissionsOptions } from './permissions.ts'
import { requireOrderedQueuesDrained } from './queues/order-check.ts'
import { QueueAdmin } from './queues/queue-admin.ts'
import type { CountPendingLetters } from './queues/queue-description.ts'
import { QuorumAdmin } from './quorum-admin.ts'
import { QuotaAdmin } from './quota-admin.ts'
import {
  checkReassignments,
  listMoves,
  type OngoingReassignment,
  REASSIGN_OPTIONS,
  type ReassignmentStarted,
  type ReassignOptions,
  startMoves,
  type WantedReplicas,
} from './reassign-calls.ts'
import {
  type AlterReplicationFactorOptions,
  changeReplicationFactor,
  type ReplicationFactorAltered,
} from './replication-factor.ts'
import { StandbyAdmin } from './standby-admin.ts'
import { TimerAdmin } from './timer-admin.ts'
import { TokenAdmin } from './token-admin.ts'
import { TransactionAdmin } from './transaction-admin.ts'
import { UserAdmin } from './user-admin.ts'

const METADATA_LOG_PAGE_BYTES = 1024 * 1024

/** The result of `admin.describeCluster`. */
export interface ClusterDescription extends MaybeStale {
  /** The id that the cluster got when it was formed. */
  readonly clusterId: ClusterId
  /** The active controller; null while there is none. */
  readonly controllerId: NodeId | null
  /** All registered brokers, including fenced ones. */
  readonly brokers: readonly BrokerView[]
  /**
   * The ids of the unfenced brokers that responded to this client. Set only while there is no active controller, when the
   * brokers' `fenced` flags may be out of date.
   */
  readonly reachableBrokers?: readonly NodeId[]
}

/** A part of the committed metadata log. */
export interface MetadataLogPart {
  /** The first metadata offset that can be read. */
  readonly startOffset: MetadataOffset
  /** The last committed metadata offset. */
  readonly endOffset: MetadataOffset
  /** The metadata offset of the first element of `entries`. */
  readonly fromOffset: MetadataOffset
  /** Each entry is a msgpack batch of metadata records, or null for a controller change. */
  readonly entries: readonly (Uint8Array | null)[]
}

const CREATE_PARTITIONS_OPTIONS = {
  /** Adds the partitions even if a queue with `orderByKey` has unfinished keyed jobs, which later jobs can then overtake. Default false. */
  allowReordering: booleanOption(false),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `admin.createPartitions`. */
export type CreatePartitionsOptions = OptionsInput<typeof CREATE_PARTITIONS_OPTIONS>

const LIST_TOPICS_OPTIONS = {
  /** Whether to list the internal topics too: `__consumer_offsets`, `__transaction_state` and `__vltava*`. Default false. */
  internal: booleanOption(false),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `admin.listTopics`. */
export type ListTopicsOptions = OptionsInput<typeof LIST_TOPICS_OPTIONS>

const READ_METADATA_LOG_OPTIONS = {
  /** The first metadata offset to read. Default 0: the start of the log. */
  fromOffset: integerOption({ min: 0, max: Number.MAX_SAFE_INTEGER, fallback: 0 }),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `admin.readMetadataLog`. */
export type ReadMetadataLogOptions = OptionsInput<typeof READ_METADATA_LOG_OPTIONS>

/** The options of `admin.promoteReplica` and `admin.demoteReplica`. */
export interface ReplicaRoleOptions extends TimeoutOptions, TopicPartition {
  /** The broker that hosts the replica. */
  readonly broker: NodeId
}

/**
 * Manages topics, offsets and the cluster: `client.admin`. Each call is retried until it gets a response or times out, and throws
 * BOOTSTRAP_UNREACHABLE if no broker was ever reached.
 *
 * Every call takes a `signal`, which stops the retries and rejects the call with ABORTED. A call whose change is already confirmed,
 * and that only waits for the other brokers to learn of it, resolves instead.
 *
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * await client.admin.createTopic({ name: 'orders', partitions: 6, ifNotExists: true })
 *
 * const { partitions } = await client.admin.describeTopic('orders', { signal: AbortSignal.timeout(5_000) })
 * for (const { partition, leader, highWatermark } of partitions) console.log(partition, leader, highWatermark)
 * ```
 */
export class Admin {
  readonly #context: ClientContext
  /** Checks the health of the cluster, and balances it. */
  readonly cluster: ClusterAdmin
  /** Manages the controller quorum. */
  readonly quorum: QuorumAdmin
  /** Manages standbys, which keep a whole copy of the cluster in another region. */
  readonly standbys: StandbyAdmin
  /** Cluster summaries for the console. */
  readonly surveys: ClusterSummaryAdmin
  /** Creates short-lived tokens with a subset of this client's permissions. */
  readonly tokens: TokenAdmin
  /** Lists, configures and decommissions brokers. */
  readonly brokers: BrokerAdmin
  /** Manages SCRAM users. */
  readonly users: UserAdmin
  /** Manages ACLs. */
  readonly acls: AclAdmin
  /** Manages client quotas. */
  readonly quotas: QuotaAdmin
  /** Manages consumer groups and their committed offsets. */
  readonly groups: GroupAdmin
  /** Manages queues, which Kafka calls share groups. */
  readonly queues: QueueAdmin
  /** Lists and counts delayed records. */
  readonly timers: TimerAdmin
  /** Inspects and aborts transactions. */
  readonly transactions: TransactionAdmin
  /** Creates, lists, verifies and deletes backups. */
  readonly backups: BackupAdmin
  /** Restores a cluster or a topic from a backup. */
  readonly restores: RestoreAdmin
  /** Takes over the cluster's prefix in the object store. */
  readonly store: StoreAdmin

  constructor(context: ClientContext, countPendingLetters: CountPendingLetters) {
    this.#context = context
    this.cluster = new ClusterAdmin(context)
    this.quorum = new QuorumAdmin(context)
    this.standbys = new StandbyAdmin(context)
    this.surveys = new ClusterSummaryAdmin(context)
    this.tokens = new TokenAdmin(context)
    this.brokers = new BrokerAdmin(context)
    this.users = new UserAdmin(context)
    this.acls = new AclAdmin(context)
    this.quotas = new QuotaAdmin(context)
    this.groups = new GroupAdmin(context)
    this.queues = new QueueAdmin(context, countPendingLetters)
    this.timers = new TimerAdmin(context)
    this.transactions = new TransactionAdmin(context)
    this.backups = new BackupAdmin(context)
    this.restores = new RestoreAdmin(context)
    this.store = new StoreAdmin(context)
  }

  /**
   * Creates a topic, and waits up to 5 s until every reachable broker knows it and its leaders.
   * @throws VltavaError TOPIC_ALREADY_EXISTS (not `definite` if an earlier attempt of this call may have created it),
   * INVALID_TOPIC, INVALID_PARTITIONS, INVALID_REPLICATION_FACTOR, INVALID_CONFIG, INVALID_ARGUMENT
   */
  createTopic(options: CreateTopicOptions): Promise<CreatedTopic> {
    return createOrCheckTopic(this.#context, options)
  }

  /**
   * Increases a topic's partition count to `partitions`, and waits up to 5 s until every reachable broker knows them. Keys may
   * then map to different partitions. Does nothing if the topic already has that many.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC, INVALID_PARTITIONS (also for a decrease),
   * INVALID_REPLICATION_FACTOR, INVALID_ARGUMENT; POLICY_VIOLATION while a queue with `orderByKey` has unfinished keyed jobs in the topic
   */
  async createPartitions(
    topic: string,
    partitions: number,
    options: CreatePartitionsOptions = {},
  ): Promise<void> {
    if (typeof topic !== 'string' || !Number.isInteger(partitions)) {
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `createPartitions: needs a topic and a whole number, got ${showValue(topic)} and ${showValue(partitions)}.`,
      )
    }
    const { allowReordering, ...timeout } = resolveOptions(
      CREATE_PARTITIONS_OPTIONS,
      options,
      'createPartitions',
    )
    await startCall(this.#context, timeout, 'createPartitions').run(async (call) => {
      if (!allowReordering) await requireOrderedQueuesDrained(call, { topic, partitions })
      const { metadataOffset } = await call.send(createPartitions, { topic, partitions }, CONTROLLER)
      call.context.metadata.invalidateTopic(topic)
      await awaitPropagation(call, metadataOffset, { awaitLeadersOf: topic })
    })
  }

  /**
   * Raises or lowers a topic's replication factor while it is in use, and records that its owner wants this factor. The controller
   * reassigns ten partitions at a time, and keeps only replicas that are in sync. Observers stay as they are.
   * @throws VltavaError INVALID_REPLICATION_FACTOR, UNKNOWN_TOPIC_OR_PARTITION, INVALID_ARGUMENT; with `wait`,
   * REASSIGNMENT_IN_PROGRESS if somebody else ends the change
   */
  alterReplicationFactor(options: AlterReplicationFactorOptions): Promise<ReplicationFactorAltered> {
    return changeReplicationFactor(this.#context, options)
  }

  /**
   * Deletes a topic with all its records, and waits up to 5 s until every reachable broker has applied the deletion.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION (not `definite` if an earlier attempt may have deleted it), INVALID_TOPIC;
   * POLICY_VIOLATION while dead letters or job results of its erased keys cannot be removed
   */
  async deleteTopic(name: string, options: TimeoutOptions = {}): Promise<void> {
    await startCall(this.#context, options, 'deleteTopic').run(async (call) => {
      requireTopicName(name, 'deleteTopic')
      const { metadataOffset } = await call.send(deleteTopic, { name }, CONTROLLER)
      call.context.metadata.invalidateTopic(name)
      await awaitPropagation(call, metadataOffset)
    }, 'UNKNOWN_TOPIC_OR_PARTITION')
  }

  /**
   * Elects leaders for partitions of a topic, by default the preferred ones. Per-partition errors are returned in the results.
   * An unclean election refuses a named replica that has less than another live one; `planUncleanElections` allows it.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC, INVALID_ARGUMENT
   */
  electLeaders(options: ElectLeadersOptions): Promise<readonly LeaderElected[]> {
    return requestElections(this.#context, options)
  }

  /**
   * Compares the replicas of partitions that have no leader, and returns which an unclean election would choose and what the
   * others would lose. Changes nothing. The timeout applies to each 1,000 partitions.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC, INVALID_ARGUMENT
   */
  planUncleanElections(options: PlanUncleanElectionsOptions = {}): Promise<readonly UncleanElectionPlan[]> {
    return fetchElectionPlans(this.#context, options)
  }

  /**
   * Carries out plans from `planUncleanElections`, and so accepts the loss that they list. A partition is left as it is if it
   * would now lose more, or if a replica that was down has returned with more. Per-partition errors are returned in the results.
   * The timeout applies to each 1,000 partitions.
   * @throws VltavaError INVALID_ARGUMENT
   */
  async electUncleanLeaders(
    plans: readonly UncleanElectionPlan[],
    options: TimeoutOptions = {},
  ): Promise<readonly UncleanLeaderElected[]> {
    checkElectionPlans(plans)
    return await startCall(this.#context, options, 'electUncleanLeaders').run((call) =>
      carryOutElectionPlans(call, plans),
    )
  }

  /**
   * Changes topic configs atomically, and waits up to 5 s until every reachable broker has applied the change. With `key.index=true`,
   * it also waits until the brokers have checked the topic's keys; the other configs change even if that check fails.
   * @throws VltavaError INVALID_CONFIG, UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC, INVALID_ARGUMENT; KEY_INDEX_LOADING if the
   * check continues after the timeout
   */
  async alterConfigs(options: AlterConfigsOptions): Promise<void> {
    const { topic, ...change } = requireObject(options, 'alterConfigs')
    await alterConfigsOf(
      this.#context,
      'alterConfigs',
      'topic',
      requireTopicName(topic, 'alterConfigs'),
      change,
    )
  }

  /** Lists all configs of a topic, including defaults, sorted by name. Throws UNKNOWN_TOPIC_OR_PARTITION. */
  async describeConfigs(topic: string, options: TimeoutOptions = {}): Promise<readonly ConfigDescription[]> {
    const call = startCall(this.#context, options, 'describeConfigs')
    const resource = { resource: 'topic', name: requireTopicName(topic, 'describeConfigs') } as const
    return fetchConfigs(call, resource)
  }

  /**
   * Reads part of the committed metadata log, which records every change of leaders, ISRs and brokers with its cause. `vltava
   * explain` shows it in readable form.
   * @param options `fromOffset`: the first metadata offset to read, default 0. Entries replaced by a snapshot cannot be read.
   * @returns a page of entries, empty past the end. Each is a msgpack batch of metadata records, or null for a controller change.
   * @throws VltavaError INVALID_ARGUMENT
   */
  async readMetadataLog(options: ReadMetadataLogOptions = {}): Promise<MetadataLogPart> {
    const { fromOffset, ...rest } = resolveOptions(READ_METADATA_LOG_OPTIONS, options, 'readMetadataLog')
    const request = { fromOffset, maxBytes: METADATA_LOG_PAGE_BYTES }
    const call = startCall(this.#context, rest, 'readMetadataLog')
    const part = await call.send(readMetadataLog, request, CONTROLLER)
    call.view.observeMetadataOffset(part.endOffset)
    return part
  }

  /**
   * Promotes an observer (an asynchronous replica) to a synchronous replica, which joins the ISR once it has caught up.
   * Does nothing if it is already a synchronous replica.
   * @throws VltavaError INVALID_REQUEST if the broker has no replica, UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC, INVALID_ARGUMENT
   */
  async promoteReplica(options: ReplicaRoleOptions): Promise<void> {
    await this.#changeRole(options, 'voter', 'promoteReplica')
  }

  /**
   * Demotes a synchronous replica to an observer: it leaves the ISR and replicates asynchronously, so producers do not wait for it.
   * Does nothing if it is already an observer.
   * @throws VltavaError INVALID_REQUEST if the broker is the leader or has no replica, POLICY_VIOLATION if the ISR would become
   * too small, UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC, INVALID_ARGUMENT
   */
  async demoteReplica(options: ReplicaRoleOptions): Promise<void> {
    await this.#changeRole(options, 'observer', 'demoteReplica')
  }

  /**
   * Starts partition reassignments; `replicas: null` cancels one. A partition keeps its old replicas until all new ones are in
   * sync; `listReassignments` shows the progress. Per-partition errors, such as a disk that is too small, are returned in the results.
   * Repeat a reassignment that is in progress to give it another throttle.
   * @throws VltavaError INVALID_ARGUMENT
   */
  async reassignPartitions(
    partitions: readonly WantedReplicas[],
    options: ReassignOptions = {},
  ): Promise<readonly ReassignmentStarted[]> {
    checkReassignments(partitions)
    const { throttleBytesPerSecond, ...rest } = resolveOptions(
      REASSIGN_OPTIONS,
      options,
      'reassignPartitions',
    )
    return await startCall(this.#context, rest, 'reassignPartitions').run((call) =>
      startMoves(call, partitions, throttleBytesPerSecond),
    )
  }

  /** Lists the reassignments in progress, at most 10,000. */
  async listReassignments(options: TimeoutOptions = {}): Promise<readonly OngoingReassignment[]> {
    const call = startCall(this.#context, options, 'listReassignments')
    return await listMoves(call)
  }

  /** Lists the topics, sorted by name. The internal ones, such as `__consumer_offsets`, are included only with `internal: true`. */
  async listTopics(options: ListTopicsOptions = {}): Promise<readonly TopicListing[]> {
    const { internal, ...rest } = resolveOptions(LIST_TOPICS_OPTIONS, options, 'listTopics')
    const call = startCall(this.#context, rest, 'listTopics')
    const metadata = await freshestMetadata(call, null)
    const listings = metadata.topics.flatMap(({ error, name, topicId, partitions }) =>
      error === null && topicId !== null && (internal || !isInternalTopicName(name))
        ? [{ ...staleFlag(metadata), name, id: topicId, partitions }]
        : [],
    )
    return listings.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** Describes a topic with the offsets and replicas of its partitions. Throws UNKNOWN_TOPIC_OR_PARTITION. */
  describeTopic(name: string, options: TimeoutOptions = {}): Promise<TopicDescription> {
    return describeTopic(this.#context, name, options)
  }

  /** Describes several topics, in the order of the names. */
  async describeTopics(
    names: readonly string[],
    options: TimeoutOptions = {},
  ): Promise<readonly TopicDescription[]> {
    if (!Array.isArray(names)) {
      const detail = `describeTopics: needs a list of names, got ${showValue(names)}.`
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    const call = startCall(this.#context, options, 'describeTopics')
    return call.abort.step(() => Promise.all(names.map((name) => this.describeTopic(name, options))))
  }

  /** Returns this client's principal and its allowed operations on the cluster and on the named topics and groups. */
  permissions(options: PermissionsOptions = {}): Promise<Permissions> {
    return fetchPermissions(this.#context, options)
  }

  /** Returns the cluster id, the active controller and the brokers. */
  async describeCluster(options: TimeoutOptions = {}): Promise<ClusterDescription> {
    const call = startCall(this.#context, options, 'describeCluster')
    const { clusterId, controllerId, brokers, reachableBrokers } = await freshestMetadata(call, [])
    const views = brokers.map(({ brokerId, url, fenced, isController, rack, host, cordoned, isStandby }) => ({
      brokerId,
      url,
      fenced,
      isController,
      rack,
      cordoned,
      ...(host !== undefined && { host }),
      ...(isStandby && { isStandby }),
    }))
    const cluster = { clusterId, controllerId, brokers: views }
    return controllerId === null ? { isStale: true, reachableBrokers, ...cluster } : cluster
  }

  /**
   * Looks up offsets of a topic, by partition.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION; LEADER_NOT_AVAILABLE and other retriable errors after `timeoutMs`
   */
  listOffsets(options: ListOffsetsOptions): Promise<ReadonlyMap<PartitionIndex, PartitionOffsets>> {
    return listTopicOffsets(this.#context, options)
  }

  /**
   * Permanently deletes a partition's records below an offset, and waits until all in-sync replicas have done so. Repeating the
   * call with the same offset is harmless.
   * @returns the new log start offset
   * @throws VltavaError OFFSET_OUT_OF_RANGE beyond the high watermark, POLICY_VIOLATION for a compact-only topic,
   * OFFSET_NOT_AVAILABLE if a transaction before the offset stays open,
   * REQUEST_TIMED_OUT if a replica has not deleted them yet (it will), UNKNOWN_TOPIC_OR_PARTITION
   */
  deleteRecords(options: DeleteRecordsOptions): Promise<{ readonly logStartOffset: Offset }> {
    return deletePartitionRecords(this.#context, options)
  }

  /** Lists the corrupt records that a partition's leader knows of. It changes nothing. */
  async planRecordLoss(partition: TopicPartition, options: TimeoutOptions = {}): Promise<RecordLossPlan> {
    checkPartition(partition, 'planRecordLoss')
    return await fetchLossPlan(startCall(this.#context, options, 'planRecordLoss'), partition)
  }

  /**
   * Permanently gives up the corrupt records of a plan, and no others. Readers and the key index then skip their offsets.
   * Repeating the call is harmless.
   * @throws VltavaError POLICY_VIOLATION while another replica or the object store may have the records, if the damage has grown,
   * if a transaction could lose its marker, and for an internal topic
   */
  async acceptRecordLoss(plan: RecordLossPlan, options: TimeoutOptions = {}): Promise<void> {
    checkLossPlan(plan)
    await startCall(this.#context, options, 'acceptRecordLoss').run((call) => acceptLossPlan(call, plan))
  }

  async #changeRole(options: ReplicaRoleOptions, role: 'voter' | 'observer', method: string): Promise<void> {
    const { topic, partition, broker: brokerId, ...rest } = requireObject(options, method)
    requireTopicName(topic, method)
    requireNonNegativeInteger(partition, `${method}: the partition`)
    requireNonNegativeInteger(brokerId, `${method}: the broker`)
    await startCall(this.#context, rest, method).run(async (call) => {
      const request = { topic, partition, brokerId, role }
      const { metadataOffset } = await call.send(changeReplicaRole, request, CONTROLLER)
      await awaitPropagation(call, metadataOffset)
    })
  }
}
