// The controller role of a node. It loads the data directory, and is then in one of three states:
// - It has no membership yet, and founds or finds its cluster in the background.
// - It takes part in the quorum as a voter or learner. Only then does `#voter` exist, which most requests need.
// - It has lost a part of its Raft state (`takesPart` is false), so it does not join, and only reports which cluster it belongs to.
//
// A voter takes part in Raft's elections and commits, and a learner follows the log without a vote. The `Voter` class runs either. The
// formation is the cluster id with the initial voters, and `ClusterFormation` loads it, copies it from another controller, or founds it.
//
// An *image* is the cluster's metadata as of one offset of the Raft log. The `lineageGuard` compares summaries of the controllers' logs, to
// notice one that was started on an old copy of its disk. `brokerConflicts` refuses brokers that have applied metadata which this log
// lacks.
import { assert } from '../base/assert.ts'
import { deferred } from '../base/async/promises.ts'
import type { TaskScope } from '../base/async/task-scope.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../core/metadata/cluster-image.ts'
import type { ResponseOf } from '../formats/protocol/api.ts'
import { findController, quorumProbe, raftMessage } from '../formats/protocol/peer/quorum.ts'
import type { Router } from '../io/net/router.ts'
import { MetadataCheckpoint } from '../io/storage/directory/directory-identity.ts'
import { makeDurableDirectory } from '../io/storage/files/file-system.ts'
import { VltavaError } from '../model/errors.ts'
import type { ClusterId, DirectoryId, NodeId } from '../model/ids.ts'
import { METADATA_LOG_MEMORY_FACTOR, type MemoryUse } from '../model/memory-budgets.ts'
import type { NodeFinding } from '../model/problems.ts'
import { addAccessHandlers, restrictDirectoryIfUsersExist } from './access-handlers.ts'
import { addAdminHandlers } from './admin-handlers.ts'
import type { OwnVote } from './auto-joiner.ts'
import { addBrokerHandlers } from './broker-handlers.ts'
import { type ControllerContext, metadataPathOf } from './controller-context.ts'
import { brokerProblems, spreadProblems } from './controller-problems.ts'
import { ClusterFormation, type QuorumMembership, voterListProblems } from './formation.ts'
import { addQuorumHandlers, receiveRaftMessage } from './quorum-handlers.ts'
import { HardStateFile, RaftLogStore, type StoredLog, segmentBytesFor } from './raft-log-store.ts'
import { type HandleWithVoter, Voter } from './voter.ts'

export class ControllerNode {
  readonly tasks: TaskScope
  readonly #context: ControllerContext
  readonly #beforeJoiningQuorum: ((storedLog: StoredLog) => Promise<void>) | undefined
  readonly #formation: ClusterFormation
  readonly #formationTasks: TaskScope
  readonly #hardStateFile: HardStateFile
  readonly #clusterFormed = deferred<ClusterId>()
  readonly #imageListeners = new Set<(image: ClusterImage) => void>()
  #voter: Voter | null = null
  /** Resolves once a join with a stored membership has succeeded or failed. A probe waits for it, to report the log's summary. */
  #joinAtStartEnded: Promise<void> = Promise.resolve()
  #isDirectoryLoaded = false
  #hadClusterIdAtStart = false
  #stopped = false

  /** @param beforeJoiningQuorum the controller neither votes nor campaigns until this resolves, and does not start if it rejects */
  constructor(context: ControllerContext, beforeJoiningQuorum?: (storedLog: StoredLog) => Promise<void>) {
    const { nodeId, configuredVoters: voters } = context
    assert(voters.includes(nodeId), `controller ${nodeId} is not among the voters ${voters.join(', ')}`)
    this.#context = context
    this.#beforeJoiningQuorum = beforeJoiningQuorum
    this.tasks = context.tasks
    this.#formationTasks = context.tasks.child()
    this.#hardStateFile = new HardStateFile(context, metadataPathOf(context.directory))
    this.#formation = new ClusterFormation(context, this.#hardStateFile)
  }

  /** Resolves once this node has a membership, and has joined the quorum if it takes part. */
  get formed(): Promise<ClusterId> {
    return this.#clusterFormed.promise
  }

  get controllerId(): NodeId | null {
    return this.#voter?.driver.leader ?? null
  }

  get isActive(): boolean {
    return this.#voter !== null && this.#voter.controller.activeTerm !== null
  }

  /** Whether this node is a voter according to its local state; null until it has joined a cluster. */
  get isVoter(): boolean | null {
    const { membership } = this.#formation
    if (membership === null) return null
    return membership.takesPart ? (this.#voter?.driver.isVoter ?? null) : false
  }

  /** Whether the data directory belongs to a cluster, but has no metadata log that this node could start from. */
  get lacksMetadata(): boolean {
    const { membership } = this.#formation
    return membership === null ? this.#hadClusterIdAtStart : !membership.takesPart
  }

  /** The directory id under which this node is known to the quorum. */
  get voterDirectoryId(): DirectoryId {
    return this.#formation.membership?.voterDirectoryId ?? this.#context.directory.directoryId
  }

  /** Whether this node has its vote in the quorum, and if that is pending, why. */
  get ownVote(): OwnVote {
    if (this.#voter !== null) return this.#voter.ownVote
    const reason =
      this.isVoter === false
        ? 'the controller has lost a part of its metadata; its log says how to replace it'
        : 'the controller has not joined the quorum yet'
    return { state: 'pending', reason }
  }

  /** The running quorum member (voter or learner), or null. Exposed for metrics and tests. */
  get voter(): Voter | null {
    return this.#voter
  }

  get problems(): readonly NodeFinding[] {
    if (this.#voter === null) return []
    // Only the active controller has `sessions`, by which it tracks which brokers are alive.
    const { sessions } = this.#voter.controller
    return [
      ...this.#voter.lineageGuard.problems,
      ...this.#voter.brokerConflicts.problems,
      ...voterListProblems(this.#context, this.image),
      ...(sessions === null ? [] : spreadProblems(this.image, sessions.health)),
      ...(sessions === null ? [] : brokerProblems(this.image, sessions.health)),
    ]
  }

  get logMemory(): MemoryUse {
    const usedBytes = this.#voter?.controller.committedLog.memoryBytes ?? 0
    return {
      usedBytes,
      limitBytes: METADATA_LOG_MEMORY_FACTOR * this.#context.settings.bytesBetweenSnapshots,
    }
  }

  get image(): ClusterImage {
    return this.#voter?.controller.image ?? EMPTY_IMAGE
  }

  onImage(listener: (image: ClusterImage) => void): () => void {
    this.#imageListeners.add(listener)
    return () => this.#imageListeners.delete(listener)
  }

  /** Loads the data directory and starts. Cluster formation may continue in the background (see `formed`). */
  async start(): Promise<void> {
    const { fileSystem, directory } = this.#context
    await makeDurableDirectory(fileSystem, metadataPathOf(directory))
    const membership = await this.#formation.load()
    this.#isDirectoryLoaded = true
    this.#hadClusterIdAtStart = directory.clusterId !== null
    if (membership !== null) {
      const joined = this.#joinQuorum(membership)
      this.#joinAtStartEnded = joined.catch(() => {})
      await joined
      return
    }
    this.#formationTasks.spawn({ name: 'cluster-discovery', onError: 'fatal' }, () =>
      this.#foundOrFindCluster(),
    )
  }

  /** Resigns leadership and resolves once all background work has stopped. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#formation.stop()
    await this.#formationTasks.stop()
    await this.#voter?.stop()
    this.tasks.cancel()
  }

  addHandlers(router: Pick<Router, 'handle'>): void {
    const handle: HandleWithVoter = (api, handler) =>
      router.handle(api, (call) => handler(this.#requireVoter(), call))
    addQuorumHandlers(handle)
    addBrokerHandlers(handle)
    addAdminHandlers(handle, this.#context)
    addAccessHandlers(handle)
    router.handle(raftMessage, (call) => this.#voter && receiveRaftMessage(this.#voter, call))
    router.handle(findController, () => ({
      body: {
        controllerId: this.controllerId,
        term: this.#voter?.driver.term ?? 0,
        wallMs: Math.max(0, this.#context.clock.wallMs()),
      },
    }))
    router.handle(quorumProbe, async () => ({ body: await this.#answerProbe() }))
  }

  #requireVoter(): Voter {
    if (this.#voter !== null && !this.#stopped) return this.#voter
    const why = this.#stopped
      ? 'is stopping'
      : this.isVoter === false
        ? 'takes no part in the quorum'
        : 'does not belong to a cluster yet'
    throw new VltavaError('NOT_CONTROLLER', `Node ${this.#context.nodeId} ${why}.`)
  }

  /** Tells another controller which cluster this node belongs to, if any, with a summary of its metadata log. */
  async #answerProbe(): Promise<ResponseOf<typeof quorumProbe>> {
    // Until the data directory is loaded, this node would wrongly report that it belongs to no cluster.
    if (!this.#isDirectoryLoaded)
      throw new VltavaError('SERVER_BUSY', `Node ${this.#context.nodeId} is starting.`)
    await this.#joinAtStartEnded
    return { ...this.#formation.discoveryResponse(), summary: this.#voter?.lineageGuard.summary }
  }

  async #foundOrFindCluster(): Promise<void> {
    const membership = await this.#formation.run()
    if (membership !== null) await this.#joinQuorum(membership)
  }

  async #joinQuorum({ formation, takesPart, isNewcomer = false }: QuorumMembership): Promise<void> {
    if (takesPart) {
      const context = this.#context
      const { directory, settings } = context
      const path = metadataPathOf(directory)
      const segmentBytes = segmentBytesFor(settings.bytesBetweenSnapshots)
      const store = new RaftLogStore(context, directory, this.#hardStateFile, segmentBytes)
      const storedLog = await store.open()
      await this.#beforeJoiningQuorum?.(storedLog)
      // The checkpoint is the last entry that this node has applied. After a restart, it shows whether the quorum has lost metadata.
      const checkpoint = new MetadataCheckpoint(context, path)
      await checkpoint.load()
      if (this.#stopped) return
      const initialVoters = formation.voters.map(({ nodeId }) => nodeId)
      // A newcomer joined as a learner, and has had no vote that the metadata does not record. So it may be given one automatically.
      const own = { tasks: this.tasks.child(), directoryId: this.voterDirectoryId, isNewcomer }
      const voter = new Voter({ ...context, ...own, formation, initialVoters }, store, storedLog, checkpoint)
      voter.controller.onImage(restrictDirectoryIfUsersExist(context, path))
      voter.controller.onImage((image) => {
        directory.raiseMetadataVersion(image.metadataVersion)
        for (const listener of [...this.#imageListeners]) listener(image)
      })
      this.#voter = voter
      voter.start()
    }
    this.#clusterFormed.resolve(formation.clusterId)
  }
}
