// The room of the admin calls: topics, offsets and the cluster here, brokers in broker-admin.ts, the controller quorum in
// quorum-admin.ts, groups in group-admin.ts. The other files hold the options and requests of these calls.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type {
  ClusterId,
  LeaderEpoch,
  MetadataOffset,
  NodeId,
  Offset,
  PartitionIndex,
  TopicId,
} from '../../model/ids.ts'
import type { Api } from '../../protocol/api.ts'
import { alterConfigs } from '../../protocol/configs.ts'
import { electLeaders } from '../../protocol/elect-leaders.ts'
import { errorOfWire } from '../../protocol/error-schema.ts'
import { readMetadataLog } from '../../protocol/metadata-log.ts'
import { alterPartitionReassignments, listPartitionReassignments } from '../../protocol/reassign.ts'
import { changeReplicaRole } from '../../protocol/replica-role.ts'
import { createPartitions, createTopic, deleteTopic } from '../../protocol/topics.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { PartitionOffsets, TopicSnapshot } from '../cluster/cluster-calls.ts'
import type { BrokerView, PartitionView } from '../cluster/cluster-view.ts'
import { retryAction } from '../cluster/retry.ts'
import { noSuchPartition } from '../cluster/start-position.ts'
import { showValue, topicGiven } from '../common/options.ts'
import { AclAdmin } from './acl-admin.ts'
import {
  type CreateTopicOptions,
  type DeleteRecordsOptions,
  type ElectLeadersOptions,
  type ListOffsetsOptions,
  type ListTopicsOptions,
  type ReadMetadataLogOptions,
  type ReplicaRoleOptions,
  resolveCreateTopic,
  resolveDeleteRecords,
  resolveElectLeaders,
  resolveListOffsets,
  resolveListTopics,
  resolveReadMetadataLog,
  resolveReplicaRole,
  resolveTimeoutMs,
  specOf,
  type TimeoutOptions,
} from './admin-options.ts'
import { BrokerAdmin } from './broker-admin.ts'
import {
  type AlterConfigsOptions,
  type ConfigDescription,
  describeConfigsOf,
  resolveAlterConfigs,
} from './config-calls.ts'
import { askController, changeOnce, whenVisible } from './controller-requests.ts'
import { deleteRecordsOf } from './delete-records.ts'
import { GroupAdmin } from './group-admin.ts'
import { freshestMetadata, type MaybeStale, readFreshest, staleMark } from './metadata-freshness.ts'
import { type Permissions, type PermissionsOptions, permissionsOf } from './permissions.ts'
import { QuorumAdmin } from './quorum-admin.ts'
import { QuotaAdmin } from './quota-admin.ts'
import {
  checkWantedReplicas,
  type OngoingReassignment,
  type ReassignmentStarted,
  startedOf,
  type WantedReplicas,
} from './reassign-calls.ts'
import { type ReplicaState, replicaStates } from './replica-calls.ts'
import { SurveyAdmin } from './survey-admin.ts'
import { TokenAdmin } from './token-admin.ts'
import { UserAdmin } from './user-admin.ts'

/** The most bytes of metadata in one answer. */
const METADATA_READ_BYTES = 1024 * 1024

export interface ClusterDescription extends MaybeStale {
  readonly clusterId: ClusterId
  /** null while there is no active controller. */
  readonly controllerId: NodeId | null
  readonly brokers: readonly BrokerView[]
  /** Present only with `isStale`, when `fenced: false` says nothing: the unfenced brokers that answered this client. */
  readonly reachableBrokers?: readonly NodeId[]
}

export interface TopicListing extends MaybeStale {
  readonly name: string
  readonly id: TopicId
  readonly partitions: readonly PartitionView[]
}

export interface PartitionDescription extends PartitionView {
  /** Offsets are null if the partition has no leader, or its leader did not answer. */
  readonly logStartOffset: Offset | null
  readonly highWatermark: Offset | null
  /** The log end offset of the leader. */
  readonly logEndOffset: Offset | null
  /** The leader first; empty if there is none, or it did not answer. */
  readonly replicaStates: readonly ReplicaState[]
}

export interface TopicDescription extends MaybeStale {
  readonly name: string
  readonly id: TopicId
  /** The settings that were given for the topic. */
  readonly configs: Readonly<Record<string, string>>
  readonly partitions: readonly PartitionDescription[]
}

export interface CreatedTopic {
  readonly topicId: TopicId
  readonly partitions: number
  readonly replicationFactor: number
}

/** A part of the committed metadata log. */
export interface MetadataLogPart {
  /** The first metadata offset that can be read. */
  readonly startOffset: MetadataOffset
  /** The last committed metadata offset. */
  readonly endOffset: MetadataOffset
  /** The offset of the first entry. */
  readonly fromOffset: MetadataOffset
  readonly entries: readonly (Uint8Array | null)[]
}

/** The result of an election for one partition. */
export interface LeaderElected {
  readonly partition: PartitionIndex
  /** The leader after the call; null when there is none. */
  readonly leader: NodeId | null
  readonly leaderEpoch: LeaderEpoch
  /** Whether it was elected uncleanly: acknowledged records may be lost. */
  readonly unclean: boolean
  /** Why nothing changed; null when the wanted replica leads. */
  readonly error: VltavaError | null
}

export type { LeaderElection } from './admin-options.ts'

export type { PartitionOffsets, ReplicaState }

/**
 * Calls about topics, offsets and the cluster. Each call is retried until it has an answer or times out, and throws
 * BOOTSTRAP_UNREACHABLE if no broker was ever reached. Made by the client: `client.admin`.
 */
export class Admin {
  readonly #context: ClientContext
  /** Calls about the controller quorum. */
  readonly quorum: QuorumAdmin
  /** The summaries that the console shows. */
  readonly surveys: SurveyAdmin
  /** Makes short-lived tokens with a part of this client's rights. */
  readonly tokens: TokenAdmin
  /** Calls about brokers, such as removing one. */
  readonly brokers: BrokerAdmin
  /** Calls about users with passwords. */
  readonly users: UserAdmin
  /** Calls about the rules that say who may do what. */
  readonly acls: AclAdmin
  /** Calls about quotas. */
  readonly quotas: QuotaAdmin
  /** Calls about consumer groups. */
  readonly groups: GroupAdmin

  constructor(context: ClientContext) {
    this.#context = context
    this.quorum = new QuorumAdmin(context)
    this.surveys = new SurveyAdmin(context)
    this.tokens = new TokenAdmin(context)
    this.brokers = new BrokerAdmin(context)
    this.users = new UserAdmin(context)
    this.acls = new AclAdmin(context)
    this.quotas = new QuotaAdmin(context)
    this.groups = new GroupAdmin(context)
  }

  /**
   * Creates a topic and waits, up to 5 s, until every broker that answers knows it and its leaders.
   * @throws VltavaError TOPIC_ALREADY_EXISTS (not `definite` if an attempt of this call had no answer and may have
   *   created it), INVALID_TOPIC, INVALID_PARTITIONS, INVALID_REPLICATION_FACTOR, INVALID_CONFIG, INVALID_ARGUMENT
   */
  async createTopic(options: CreateTopicOptions): Promise<CreatedTopic> {
    const { timeoutMs, ifNotExists, configs, ...topic } = resolveCreateTopic(options)
    const { name } = topic
    const { calls, metadata } = this.#context
    const deadlineMs = calls.deadlineMs(timeoutMs)
    const settings = Object.entries(configs).map(([key, value]) => ({ name: key, value }))
    try {
      const { metadataOffset, ...created } = await changeOnce(calls, {
        api: createTopic,
        request: { ...topic, configs: settings },
        deadlineMs,
        doneBefore: 'TOPIC_ALREADY_EXISTS',
      })
      metadata.topicChanged(name)
      await whenVisible(this.#context, { metadataOffset, deadlineMs, ledTopic: name })
      const { topicId, partitions, replicationFactor } = created
      return { topicId, partitions, replicationFactor }
    } catch (error) {
      if (!(ifNotExists && toVltavaError(error).code === 'TOPIC_ALREADY_EXISTS')) throw error
      const { topicId, partitions } = (await calls.topic(name, deadlineMs)).topic
      const [first] = partitions
      const replicationFactor = first === undefined ? 0 : first.replicas.length - first.observers.length
      return { topicId, partitions: partitions.length, replicationFactor }
    }
  }

  /**
   * Adds partitions to a topic until it has `partitions`, and waits, up to 5 s, until every broker that answers knows
   * them. Records of a key may go to another partition from then on. A topic that has as many already does not change.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC, INVALID_PARTITIONS (also for fewer than there are),
   *   INVALID_REPLICATION_FACTOR, INVALID_ARGUMENT
   */
  async createPartitions(topic: string, partitions: number, options: TimeoutOptions = {}): Promise<void> {
    if (typeof topic !== 'string' || !Number.isInteger(partitions)) {
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `createPartitions: needs a topic and a whole number, got ${showValue(topic)} and ${showValue(partitions)}.`,
      )
    }
    const deadlineMs = this.#deadlineMs(options, 'createPartitions')
    const { metadataOffset } = await this.#askController(createPartitions, { topic, partitions }, deadlineMs)
    this.#context.metadata.topicChanged(topic)
    await whenVisible(this.#context, { metadataOffset, deadlineMs, ledTopic: topic })
  }

  /**
   * Deletes a topic with all its records, and waits, up to 5 s, until every broker that answers has applied that.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION (not `definite` if an attempt of this call had no answer and may have
   *   deleted it), INVALID_TOPIC
   */
  async deleteTopic(name: string, options: TimeoutOptions = {}): Promise<void> {
    const deadlineMs = this.#deadlineMs(options, 'deleteTopic')
    const { metadataOffset } = await changeOnce(this.#context.calls, {
      api: deleteTopic,
      request: { name: topicGiven(name, 'deleteTopic') },
      deadlineMs,
      doneBefore: 'UNKNOWN_TOPIC_OR_PARTITION',
    })
    this.#context.metadata.topicChanged(name)
    await whenVisible(this.#context, { metadataOffset, deadlineMs })
  }

  /**
   * Elects leaders for partitions of a topic; by default the preferred leader of each partition. The result of each partition
   * holds its error.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC, INVALID_ARGUMENT
   */
  async electLeaders(options: ElectLeadersOptions): Promise<readonly LeaderElected[]> {
    const { topic, partitions, election, timeoutMs } = resolveElectLeaders(options)
    const replica = election.kind === 'preferred' ? null : election.replica
    const { partitions: results } = await this.#askController(
      electLeaders,
      { topic, partitions, election: election.kind, replica },
      this.#context.calls.deadlineMs(timeoutMs),
    )
    return results.map(({ error, ...result }) => ({
      ...result,
      error: error === null ? null : errorOfWire(error),
    }))
  }

  /**
   * Changes all named settings of a topic or, when it throws, none. Waits, up to 5 s, until every broker that answers has applied
   * the change.
   * @throws VltavaError INVALID_CONFIG, UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC, INVALID_ARGUMENT
   */
  async alterConfigs(options: AlterConfigsOptions): Promise<void> {
    const { timeoutMs, ...change } = resolveAlterConfigs(options)
    const deadlineMs = this.#context.calls.deadlineMs(timeoutMs)
    const { metadataOffset } = await this.#askController(alterConfigs, change, deadlineMs)
    if (!change.validateOnly) await whenVisible(this.#context, { metadataOffset, deadlineMs })
  }

  /**
   * Every setting of a topic, including defaults, sorted by name.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION
   */
  async describeConfigs(topic: string, options: TimeoutOptions = {}): Promise<readonly ConfigDescription[]> {
    const deadlineMs = this.#deadlineMs(options, 'describeConfigs')
    const resource = { resource: 'topic', name: topicGiven(topic, 'describeConfigs') } as const
    return describeConfigsOf(this.#context.calls, resource, deadlineMs)
  }

  /**
   * Reads a part of the committed metadata log. It holds every change of leaders, ISRs and brokers with its cause;
   * `vltava explain` shows it in words.
   * @param options `fromOffset`: the first metadata offset to read; default 0, the start of the log. Old parts are in
   *   snapshots and cannot be read.
   * @returns some entries, or none behind the end. Each is a batch of metadata records as msgpack; null for a change of
   *   controller.
   * @throws VltavaError INVALID_ARGUMENT
   */
  async readMetadataLog(options: ReadMetadataLogOptions = {}): Promise<MetadataLogPart> {
    const { fromOffset, timeoutMs } = resolveReadMetadataLog(options)
    const request = { fromOffset, maxBytes: METADATA_READ_BYTES }
    const { calls } = this.#context
    const part = await this.#askController(readMetadataLog, request, calls.deadlineMs(timeoutMs))
    calls.view.told(part.endOffset)
    return part
  }

  /**
   * Makes an observer of a partition a voter, which joins the ISR once it has caught up. Does nothing to a voter.
   * @throws VltavaError INVALID_REQUEST when the broker hosts no replica, UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC,
   *   INVALID_ARGUMENT
   */
  async promoteReplica(options: ReplicaRoleOptions): Promise<void> {
    await this.#changeRole(resolveReplicaRole(options, 'voter'))
  }

  /**
   * Makes a voter of a partition an observer: it leaves the ISR and gets records asynchronously, so that producers do
   * not wait for it. Does nothing to an observer.
   * @throws VltavaError INVALID_REQUEST when the broker leads or hosts no replica, POLICY_VIOLATION when too few would
   *   stay in sync, UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC, INVALID_ARGUMENT
   */
  async demoteReplica(options: ReplicaRoleOptions): Promise<void> {
    await this.#changeRole(resolveReplicaRole(options, 'observer'))
  }

  /**
   * Starts to move the replicas of partitions; `replicas: null` cancels a move. A partition keeps its old replicas beside the new
   * ones until all new ones are in sync; `listReassignments` shows the moves in progress. The result of each partition holds its
   * error.
   * @throws VltavaError INVALID_ARGUMENT
   */
  async reassignPartitions(
    partitions: readonly WantedReplicas[],
    options: TimeoutOptions = {},
  ): Promise<readonly ReassignmentStarted[]> {
    checkWantedReplicas(partitions)
    const deadlineMs = this.#deadlineMs(options, 'reassignPartitions')
    return startedOf(await this.#askController(alterPartitionReassignments, { partitions }, deadlineMs))
  }

  /** The partitions whose replicas are moving, 10,000 at most. */
  async listReassignments(options: TimeoutOptions = {}): Promise<readonly OngoingReassignment[]> {
    const deadlineMs = this.#deadlineMs(options, 'listReassignments')
    return (await this.#askController(listPartitionReassignments, {}, deadlineMs)).partitions
  }

  /** The topics, sorted by name; the internal one only with `internal`. */
  async listTopics(options: ListTopicsOptions = {}): Promise<readonly TopicListing[]> {
    const { calls } = this.#context
    const { internal, timeoutMs } = resolveListTopics(options)
    const metadata = await freshestMetadata(this.#context, null, calls.deadlineMs(timeoutMs))
    const listings = metadata.topics.flatMap(({ error, name, topicId, partitions }) =>
      error === null && topicId !== null && (internal || name !== OFFSETS_TOPIC)
        ? [{ ...staleMark(metadata), name, id: topicId, partitions }]
        : [],
    )
    return listings.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  }

  /**
   * A topic with the offsets and replicas of its partitions.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION
   */
  async describeTopic(name: string, options: TimeoutOptions = {}): Promise<TopicDescription> {
    const { calls } = this.#context
    const deadlineMs = this.#deadlineMs(options, 'describeTopic')
    const wanted = topicGiven(name, 'describeTopic')
    const read = async (): Promise<TopicSnapshot & { readonly controllerId: NodeId | null }> => {
      const found = await calls.topic(wanted, deadlineMs)
      return { ...found, controllerId: found.view.controllerId }
    }
    let snapshot = await readFreshest(this.#context, read, deadlineMs)
    let offsets = await this.#endOffsets(snapshot)
    if ([...offsets.values()].some(isOutdated)) {
      snapshot = await readFreshest(this.#context, read, deadlineMs)
      offsets = await this.#endOffsets(snapshot)
    }
    const { topic } = snapshot
    const answerFor = (partition: PartitionIndex): PartitionOffsets | null => {
      const answer = offsets.get(partition)
      return answer === undefined || answer instanceof VltavaError ? null : answer
    }
    const states = await replicaStates(
      this.#context.connections,
      snapshot,
      (partition) => answerFor(partition) !== null,
    )
    const partitions = topic.partitions.map((view): PartitionDescription => {
      const answer = answerFor(view.partition)
      return {
        ...view,
        replicaStates: states.get(view.partition) ?? [],
        logStartOffset: answer?.logStartOffset ?? null,
        highWatermark: answer?.highWatermark ?? null,
        logEndOffset: answer?.logEndOffset ?? null,
      }
    })
    const configs = Object.fromEntries(topic.configs)
    return { ...staleMark(snapshot), name: topic.name, id: topic.topicId, configs, partitions }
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
    return Promise.all(names.map((name) => this.describeTopic(name, options)))
  }

  /** The principal of this client, and its allowed operations on the cluster and on the named topics and groups. */
  permissions(options: PermissionsOptions = {}): Promise<Permissions> {
    return permissionsOf(this.#context.calls, options)
  }

  /** The cluster and its brokers. */
  async describeCluster(options: TimeoutOptions = {}): Promise<ClusterDescription> {
    const deadlineMs = this.#deadlineMs(options, 'describeCluster')
    const { clusterId, controllerId, brokers, reachableBrokers } = await freshestMetadata(
      this.#context,
      [],
      deadlineMs,
    )
    const cluster = { clusterId, controllerId, brokers }
    return controllerId === null ? { isStale: true, reachableBrokers, ...cluster } : cluster
  }

  /**
   * Offsets of a topic, by partition.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION; LEADER_NOT_AVAILABLE and other errors of a leader after `timeoutMs`
   */
  async listOffsets(options: ListOffsetsOptions): Promise<ReadonlyMap<PartitionIndex, PartitionOffsets>> {
    const { topic: name, at, partitions, timeoutMs } = resolveListOffsets(options)
    const { calls } = this.#context
    return calls.allOffsets(name, {
      deadlineMs: calls.deadlineMs(timeoutMs),
      queriesFor: (topic) => {
        const partitionsCount = topic.partitions.length
        const wanted = partitions ?? topic.partitions.map(({ partition }) => partition)
        for (const partition of wanted) {
          if (partition >= partitionsCount) throw noSuchPartition(name, { partition, partitionsCount })
        }
        return new Map(wanted.map((partition) => [partition, specOf(at)]))
      },
    })
  }

  /**
   * Deletes the records of a partition below an offset, for good, and waits until no in-sync replica holds them. Calling it
   * again with the same offset is harmless.
   * @returns the new log start offset.
   * @throws VltavaError OFFSET_OUT_OF_RANGE beyond the high watermark, POLICY_VIOLATION for a topic that is only
   *   compacted, REQUEST_TIMED_OUT when a replica has not deleted them in time (it will), UNKNOWN_TOPIC_OR_PARTITION
   */
  async deleteRecords(options: DeleteRecordsOptions): Promise<{ readonly logStartOffset: Offset }> {
    const { timeoutMs, ...deletion } = resolveDeleteRecords(options)
    const { calls } = this.#context
    const deadlineMs = calls.deadlineMs(timeoutMs)
    return { logStartOffset: await deleteRecordsOf(calls, { ...deletion, deadlineMs }) }
  }

  #deadlineMs(options: TimeoutOptions, call: string): number {
    return this.#context.calls.deadlineMs(resolveTimeoutMs(options, call))
  }

  #askController<Request extends { readonly timeoutMs: number }, Response>(
    api: Api<Request, Response>,
    request: Omit<Request, 'timeoutMs'>,
    deadlineMs: number,
  ): Promise<Response> {
    return askController(this.#context.calls, { api, request, deadlineMs })
  }

  async #changeRole({ timeoutMs, ...request }: ReturnType<typeof resolveReplicaRole>): Promise<void> {
    const deadlineMs = this.#context.calls.deadlineMs(timeoutMs)
    const { metadataOffset } = await this.#askController(changeReplicaRole, request, deadlineMs)
    await whenVisible(this.#context, { metadataOffset, deadlineMs })
  }

  async #endOffsets(
    snapshot: TopicSnapshot,
  ): Promise<ReadonlyMap<PartitionIndex, PartitionOffsets | VltavaError>> {
    const queries = snapshot.topic.partitions.map(({ partition }) => [partition, specOf('end')] as const)
    return this.#context.calls.offsets(snapshot, new Map(queries))
  }
}

/** Whether fresh metadata may help at once: the broker answered that it does not lead. */
function isOutdated(result: PartitionOffsets | VltavaError): boolean {
  return (
    result instanceof VltavaError &&
    retryAction(result) === 'refresh' &&
    result.code !== 'LEADER_NOT_AVAILABLE' &&
    result.code !== 'CONNECTION_FAILED'
  )
}
