// Decides which cluster a controller belongs to. The answer is the formation: the cluster id and the initial voters, each with the id of
// its data directory. A node that has stored a formation loads it. Any other node probes the configured voters until one case applies:
// - A voter already has a formation, and the node copies it. Unless its directory is one of the initial voters, the node joins as a
//   learner, which follows the Raft log without a vote. The active controller gives it a vote later (ADR 65).
// - All configured voters respond, are empty, and have the same voter list. The node with the lowest id then founds the cluster, and the
//   others copy its formation with their next probe.
//
// A directory that has a cluster id but has lost its metadata never founds a cluster (`#rejoinAfterMetadataLoss`). A node stores the
// formation durably before it tells any other node about it (RAFT-23).
//
// A node's *membership* is the formation together with the node's own place in it: `isVoter` for an initial voter, and `takesPart` unless
// its directory must stay out of the quorum. The *hard state* is Raft's term and vote. *Auto-join* is the active controller giving a
// learner a vote without an operator.
import { InterruptibleSleep } from '../base/async/waiting.ts'
import { randomId } from '../base/random.ts'
import { type Infer, SchemaError } from '../base/schema.ts'
import { type ClusterImage, sameMembers } from '../core/metadata/cluster-image.ts'
import type { ResponseOf } from '../formats/protocol/api.ts'
import { clusterBootstrapSchema, quorumProbe } from '../formats/protocol/peer/quorum.ts'
import { backoffMs } from '../io/net/backoff.ts'
import { AtomicFile, isObject } from '../io/storage/files/atomic-file.ts'
import { joinPath } from '../io/storage/files/file-system.ts'
import { toVltavaError, VltavaError } from '../model/errors.ts'
import { directoryIdSchema } from '../model/id-schemas.ts'
import type { DirectoryId, NodeId } from '../model/ids.ts'
import { ROUND_TRIP_TIMEOUT_MS } from '../model/limits.ts'
import type { NodeFinding } from '../model/problems.ts'
import { type ControllerContext, type ControllerEnvironment, metadataPathOf } from './controller-context.ts'
import type { HardStateFile } from './raft-log-store.ts'

/** Maximum backoff between polls of the other voters, and thus the bootstrap delay after the last node has started. */
const BACKOFF_MAX_MS = 500
/**
 * How long a node waits before it founds a cluster. If a member of an existing cluster connects meanwhile (`callers`), it founds none.
 * Nodes redial a voter at least once a second.
 */
const CALLER_WAIT_MS = 1_500
const WARNING_INTERVAL_MS = 10_000
/** The files that exist before the node has stored anything of the metadata log. */
const FILES_WITHOUT_LOG = /^(formation|hard-state|applied-metadata)(\.tmp)?$/
const JOINS_BY_ITSELF =
  'It gets a vote once it has caught up, unless it is a standby or an operator has removed it.'

export type Formation = Infer<typeof clusterBootstrapSchema>

export interface QuorumMembership {
  readonly formation: Formation
  /** Whether this data directory belongs to one of the initial voters and has not lost its Raft state. */
  readonly isVoter: boolean
  /**
   * Whether the node joins the controller quorum with this data directory, as an initial voter or as a learner. False if the
   * directory has lost a part of its Raft state.
   */
  readonly takesPart: boolean
  /**
   * The id that the quorum knows this directory by, in place of its own id. It is set if the directory belonged to the cluster before it
   * had its present Raft state. The directory may have voted under its own id and forgotten that, so that id must never vote again
   * (RAFT-23). The node's broker keeps the directory's own id, so the controller still trusts its logs.
   */
  readonly voterDirectoryId?: DirectoryId
  /**
   * Whether the directory joined as a learner under a release with auto-join, and has had no vote that the metadata does not record. Absent
   * means false, as in the files of releases up to 0.3.0.
   *
   * Auto-join must not give back a vote that an operator has removed. If this is true, any such removal is recorded in the metadata, so
   * auto-join can tell whether it may give the directory a vote.
   */
  readonly isNewcomer?: boolean
}

type ProbeResponse = ResponseOf<typeof quorumProbe>

interface PeerProbeResponse extends ProbeResponse {
  readonly nodeId: NodeId
}

export class ClusterFormation {
  readonly #context: ControllerContext
  readonly #hardStateFile: HardStateFile
  readonly #file: FormationFile
  readonly #retryBackoffSleeper: InterruptibleSleep
  #membership: QuorumMembership | null = null
  #lastWarning = { text: '', atMs: 0 }

  constructor(context: ControllerContext, hardStateFile: HardStateFile) {
    this.#context = context
    this.#hardStateFile = hardStateFile
    this.#file = new FormationFile(context, metadataPathOf(context.directory))
    this.#retryBackoffSleeper = new InterruptibleSleep(context.clock)
  }

  /** Null until this node has loaded, copied or founded a formation. */
  get membership(): QuorumMembership | null {
    return this.#membership
  }

  /** Reads the stored membership; null if there is no formation file, and `run` must find one. */
  async load(): Promise<QuorumMembership | null> {
    const membership = await this.#file.read()
    if (membership === null) return null
    const { directory } = this.#context
    const { clusterId } = membership.formation
    if (directory.clusterId !== null && directory.clusterId !== clusterId) {
      throw new VltavaError(
        'INCONSISTENT_CLUSTER_ID',
        `${directory.path} belongs to cluster ${directory.clusterId}, but its metadata to ${clusterId}: ` +
          'files of two clusters were mixed. Restore the directory, or start with an empty one.',
      )
    }
    if (!membership.takesPart) return await this.#rejoinAfterMetadataLoss(membership.formation)
    await this.#adoptMembership(membership)
    return membership
  }

  /** Retries until this node has copied or founded a formation. Resolves to null after `stop`. */
  async run(): Promise<QuorumMembership | null> {
    const { clock, random, callers } = this.#context
    // Callers are awaited only if an existing cluster could be dialing this node. That requires a shared cluster secret, and an address
    // that outlasts a restart.
    const earliestFoundingMs = clock.monotonicMs() + (callers?.areAwaited === true ? CALLER_WAIT_MS : 0)
    for (let attempt = 1; !this.#retryBackoffSleeper.isStopped; attempt++) {
      const membership = await this.#tryJoinOrFound(earliestFoundingMs)
      if (membership !== null) return membership
      await this.#retryBackoffSleeper.sleep(backoffMs({ attempt, maxMs: BACKOFF_MAX_MS, random }))
    }
    return null
  }

  stop(): void {
    this.#retryBackoffSleeper.stop()
  }

  /**
   * The answer to another controller's probe: whether this node belongs to a cluster. Throws if the directory has a cluster id but no
   * formation file, because reporting it as empty could lead to the founding of a second cluster.
   */
  discoveryResponse(): ProbeResponse {
    const { directory, configuredVoters: voters } = this.#context
    if (this.#membership === null && directory.clusterId !== null) {
      throw new VltavaError(
        'INCONSISTENT_CLUSTER_ID',
        `This directory belongs to cluster ${directory.clusterId} but has lost its metadata.`,
      )
    }
    const formation = this.#membership?.formation ?? null
    return { directoryId: directory.directoryId, voters, formation }
  }

  /** Only founding a cluster waits until `earliestFoundingMs`. Joining an existing one does not. */
  async #tryJoinOrFound(earliestFoundingMs: number): Promise<QuorumMembership | null> {
    const { configuredVoters, nodeId } = this.#context
    const others = configuredVoters.filter((voter) => voter !== nodeId)
    const responses = (await Promise.all(others.map((other) => this.#probeOtherController(other)))).filter(
      (response) => response !== null,
    )
    if (this.#retryBackoffSleeper.isStopped) return null
    const formed = responses.filter(({ formation }) => formation !== null)
    if (formed.length > 0) return await this.#joinExistingCluster(formed)
    return await this.#foundCluster(responses, earliestFoundingMs)
  }

  async #probeOtherController(nodeId: NodeId): Promise<PeerProbeResponse | null> {
    const { connectPeer, directory, configuredVoters: voters, log } = this.#context
    try {
      const connection = await connectPeer(nodeId)
      const request = { directoryId: directory.directoryId, voters }
      const { body } = await connection.request(quorumProbe, request, {
        timeoutMs: Math.max(ROUND_TRIP_TIMEOUT_MS, this.#context.settings.electionTimeoutMs),
      })
      return { nodeId, ...body }
    } catch (thrown) {
      const { code, message } = toVltavaError(thrown)
      log.debug('voter-did-not-answer', { voterId: nodeId, code, reason: message })
      return null
    }
  }

  /** Joins an existing cluster: as an initial voter, or as a learner. */
  async #joinExistingCluster(responses: readonly PeerProbeResponse[]): Promise<QuorumMembership | null> {
    const { nodeId, directory } = this.#context
    const formation = responses[0]!.formation!
    const clusters = new Map(
      responses.map((response) => [response.formation!.clusterId, `node ${response.nodeId}`]),
    )
    if (directory.clusterId !== null) clusters.set(directory.clusterId, 'this directory')
    if (clusters.size > 1) {
      const shown = [...clusters].map(([clusterId, member]) => `${member} belongs to ${clusterId}`).join(', ')
      this.#warn(
        'clusters-differ',
        `The listed voters are not of one cluster: ${shown}. Check addresses and directories.`,
      )
      return null
    }
    if (directory.clusterId !== null) return await this.#rejoinAfterMetadataLoss(formation)
    const isVoter = formation.voters.some(
      (voter) => voter.nodeId === nodeId && voter.directoryId === directory.directoryId,
    )
    if (!isVoter) {
      this.#warnNotVoter(
        'this directory is not one of the voters with which the cluster was formed',
        JOINS_BY_ITSELF,
      )
    }
    return await this.#persist({ formation, isVoter, takesPart: true, isNewcomer: !isVoter })
  }

  /**
   * Joins with a directory that belongs to the cluster, but has no Raft state to trust: it lost its metadata, or its node was only a
   * broker. It may have voted and forgotten that, so it joins as a learner under a new directory id. If files of a metadata log remain, the
   * node stays out of the quorum instead, because they may hold the last copy of some entries.
   */
  async #rejoinAfterMetadataLoss(formation: Formation): Promise<QuorumMembership> {
    const { fileSystem, directory } = this.#context
    const metadataPath = metadataPathOf(directory)
    const reason =
      'this directory belongs to the cluster but has no metadata; it may have voted and forgotten it'
    const files = await fileSystem.list(metadataPath)
    if (files.some(({ name }) => !FILES_WITHOUT_LOG.test(name))) {
      this.#warnNotVoter(
        reason,
        `It takes no part in the quorum. Stop it, move ${metadataPath} away, and start it again.`,
      )
      const outside = { formation, isVoter: false, takesPart: false }
      await this.#adoptMembership(outside)
      return outside
    }
    this.#warnNotVoter(reason, JOINS_BY_ITSELF)
    // Drop the checkpoints of the lost log, so that an empty one can be opened in its place.
    await directory.forgetMetadataLog()
    const voterDirectoryId = randomId(this.#context.random)
    return await this.#persist({
      formation,
      isVoter: false,
      takesPart: true,
      voterDirectoryId,
      isNewcomer: true,
    })
  }

  /**
   * Founds a cluster if all voters have responded with the same voter list and distinct directories, this node has the lowest id and no
   * cluster id, and no member of an existing cluster has connected to it. Otherwise it returns null, and the caller probes again.
   */
  async #foundCluster(
    responses: readonly PeerProbeResponse[],
    earliestFoundingMs: number,
  ): Promise<QuorumMembership | null> {
    const { configuredVoters: voters, nodeId, directory, clock } = this.#context
    const disagreeing = responses.find((response) => !sameMembers(response.voters, voters))
    if (disagreeing !== undefined) {
      this.#warn(
        'voter-lists-differ',
        `No cluster is formed: this node was told the voters ${formatNodeIds(voters)}, node ${disagreeing.nodeId} was told ` +
          `${formatNodeIds(disagreeing.voters)}. Give all nodes the same list.`,
      )
      return null
    }
    if (directory.clusterId !== null) {
      this.#warn(
        'metadata-lost',
        `This directory belongs to cluster ${directory.clusterId} but has lost its metadata; it waits for a voter that has it.`,
      )
      return null
    }
    const haveAllResponded = responses.length >= voters.length - 1
    if (!haveAllResponded || voters.some((voter) => voter < nodeId)) return null
    const waitMs = earliestFoundingMs - clock.monotonicMs()
    if (waitMs > 0) {
      await this.#retryBackoffSleeper.sleep(waitMs)
      if (this.#retryBackoffSleeper.isStopped) return null
    }
    const member = this.#context.callers?.member() ?? null
    if (member !== null) {
      this.#warn(
        'cluster-exists',
        `No new cluster is formed: node ${member.nodeId} of cluster ${member.clusterId} expects this node at its address. To join ` +
          'that cluster, list its controllers in controller.quorum.voters and restart this node. For a new cluster, stop the nodes ' +
          'of the old one and restart this node.',
      )
      return null
    }
    const directories = new Map(responses.map((response) => [response.nodeId, response.directoryId]))
    directories.set(nodeId, directory.directoryId)
    if (new Set(directories.values()).size < voters.length) {
      this.#warn(
        'directories-not-distinct',
        'No cluster is formed: two voters have the same directory id; one is a copy.',
      )
      return null
    }
    const formation: Formation = {
      clusterId: randomId(this.#context.random),
      voters: voters.map((voter) => ({ nodeId: voter, directoryId: directories.get(voter)! })),
    }
    return await this.#persist({ formation, isVoter: true, takesPart: true })
  }

  async #persist(membership: QuorumMembership): Promise<QuorumMembership> {
    // Write order: Raft hard state, formation file, cluster id. If a later file exists without an earlier one, data was lost.
    await this.#hardStateFile.createIfAbsent()
    await this.#file.write(membership)
    await this.#adoptMembership(membership)
    const { clusterId, voters } = membership.formation
    this.#context.log.info('cluster-joined', {
      clusterId,
      voters: voters.map(({ nodeId }) => nodeId),
      isVoter: membership.isVoter,
    })
    return membership
  }

  async #adoptMembership(membership: QuorumMembership): Promise<void> {
    const { directory } = this.#context
    if (directory.clusterId === null) await directory.adoptClusterId(membership.formation.clusterId)
    this.#membership = membership
  }

  #warnNotVoter(reason: string, detail: string): void {
    const { log, directory } = this.#context
    log.warn('not-a-voter', { directoryId: directory.directoryId, reason, detail })
  }

  #warn(event: string, reason: string): void {
    const nowMs = this.#context.clock.monotonicMs()
    if (this.#lastWarning.text === reason && nowMs - this.#lastWarning.atMs < WARNING_INTERVAL_MS) return
    this.#lastWarning = { text: reason, atMs: nowMs }
    this.#context.log.warn(event, { reason })
  }
}

/**
 * Reports a configured voter list that names none of the other current voters. A controller that loses its disk finds its cluster again
 * only through a node in that list.
 */
export function voterListProblems(
  { nodeId, configuredVoters }: ControllerContext,
  { voters }: ClusterImage,
): readonly NodeFinding[] {
  const others = voters.map((voter) => voter.nodeId).filter((id) => id !== nodeId)
  if (others.length === 0 || configuredVoters.some((id) => others.includes(id))) return []
  return [
    {
      code: 'voter-list-stale',
      message: `Controller ${nodeId} lists none of the voters ${formatNodeIds(others)}, so on an empty disk it would not find this cluster`,
      advice: 'Add them to its controller.quorum.voters (--peers), and restart it.',
    },
  ]
}

function formatNodeIds(voters: readonly NodeId[]): string {
  return `[${voters.toSorted((a, b) => a - b).join(', ')}]`
}

/** The file metadata/formation, which stores this node's membership. */
export class FormationFile {
  readonly #file: AtomicFile

  constructor(environment: ControllerEnvironment, metadataPath: string) {
    this.#file = new AtomicFile(environment, joinPath(metadataPath, 'formation'), 'formation', 1)
  }

  /** Returns null if the file is absent. Throws STORAGE_ERROR if it is unreadable, since this node then cannot know whether it may vote. */
  async read(): Promise<QuorumMembership | null> {
    const content = await this.#file.read()
    switch (content.status) {
      case 'absent':
        return null
      case 'ok':
        return this.#parse(content.data)
      case 'newer':
        throw this.#storageError(
          `has version ${content.version}, which a later release wrote; start that release`,
        )
      case 'damaged':
        throw this.#storageError(
          `is damaged (${content.reason}); restore it, or start with an empty data directory`,
        )
    }
  }

  async write(membership: QuorumMembership): Promise<void> {
    const { formation, isVoter, takesPart, voterDirectoryId, isNewcomer } = membership
    const { clusterId, voters } = formation
    const orderedVoters = voters.map(({ nodeId, directoryId }) => ({ nodeId, directoryId }))
    await this.#file.write({
      clusterId,
      voters: orderedVoters,
      isVoter,
      takesPart,
      ...(voterDirectoryId !== undefined && { voterDirectoryId }),
      ...(isNewcomer === true && { isNewcomer }),
    })
  }

  #parse(data: unknown): QuorumMembership {
    const fields = (isObject(data) ? data : {}) as Partial<
      Record<'clusterId' | 'voters' | 'isVoter' | 'takesPart' | 'voterDirectoryId' | 'isNewcomer', unknown>
    >
    const { clusterId, voters, isVoter, takesPart } = fields
    if (typeof isVoter !== 'boolean' || typeof takesPart !== 'boolean' || !Array.isArray(voters))
      throw this.#storageError('does not hold a formation')
    const wireVoters = voters.map((voter: unknown) => (isObject(voter) ? Object.values(voter) : null))
    try {
      const formation = clusterBootstrapSchema.decode([clusterId, wireVoters], 'formation')
      const membership = {
        formation,
        isVoter,
        takesPart,
        ...(fields.isNewcomer === true && { isNewcomer: true }),
      }
      if (fields.voterDirectoryId === undefined) return membership
      const voterDirectoryId = directoryIdSchema.decode(fields.voterDirectoryId, 'voterDirectoryId')
      // Releases up to 0.6.0 stored `takesPart: false` beside this id.
      return { ...membership, takesPart: true, voterDirectoryId }
    } catch (error) {
      if (!(error instanceof SchemaError)) throw error
      throw this.#storageError(`does not hold a formation (${error.message})`)
    }
  }

  #storageError(problem: string): VltavaError {
    return new VltavaError('STORAGE_ERROR', `${this.#file.path} ${problem}.`, {
      definite: true,
      retriable: false,
    })
  }
}
