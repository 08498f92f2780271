// Decides which cluster a controller belongs to. The answer is the formation: the cluster id and the initial voters, each with the id of
// its data directory. A node that has stored a formation loads it. Any other node probes the configured voters until one case applies:
// - A voter already has a formation, and the node copies it. Unless its directory is one of the initial voters, the node joins as a
//   learner, which follows the Raft log without a vote. The active controller gives it a vote later (ADR 65).
// - All configured voters respond, are empty, and have the same voter list. The node with the lowest id then founds the cluster, and the
//   others copy its formation with their next probe.
//
// A node stores the formation durably before it tells any other node about it (RAFT-23).
//
// A node's *membership* is the formation together with the node's own place in it: `isVoter` for an initial voter, and `takesPart` unless
// its directory must stay out of the quorum. The *hard state* is Raft's term and vote. *Auto-join* is the active controller giving a
// learner a vote without an operator.
import { InterruptibleSleep } from '../base/async/interruptible-sleep.ts'
import { randomId } from '../base/random.ts'
import { sameMembers } from '../core/metadata/cluster-image.ts'
import type { ResponseOf } from '../formats/protocol/api.ts'
import { quorumProbe } from '../formats/protocol/quorum.ts'
import { backoffMs } from '../io/net/backoff.ts'
import { toVltavaError, VltavaError } from '../model/errors.ts'
import type { ClusterId, NodeId } from '../model/ids.ts'
import { ROUND_TRIP_TIMEOUT_MS } from '../model/limits.ts'
import type { NodeFinding } from '../model/problems.ts'
import type { ConnectPeer, ControllerDirectory, ControllerEnvironment } from './controller-environment.ts'
import { type Formation, FormationFile, type QuorumMembership } from './formation-file.ts'

/** Maximum backoff between polls of the other voters, and thus the bootstrap delay after the last node has started. */
const BACKOFF_MAX_MS = 500
/** How long a node waits for `Callers` before it founds a cluster. Nodes redial a voter at least once a second. */
const CALLER_WAIT_MS = 1_500
const WARNING_INTERVAL_MS = 10_000
/** The files that exist before the node has stored anything of the metadata log. */
const FILES_WITHOUT_LOG = /^(formation|hard-state|applied-metadata)(\.tmp)?$/
const JOINS_BY_ITSELF =
  'It gets a vote once it has caught up, unless it is a standby or an operator has removed it.'

type DiscoveryResponse = ResponseOf<typeof quorumProbe>

interface PeerDiscoveryResponse extends DiscoveryResponse {
  readonly nodeId: NodeId
}

export interface FormationOptions {
  readonly environment: ControllerEnvironment
  readonly nodeId: NodeId
  /** The configured voters, including this node. */
  readonly voters: readonly NodeId[]
  readonly directory: Omit<ControllerDirectory, 'openMetadataLog' | 'raiseMetadataVersion'>
  readonly electionTimeoutMs: number
  readonly metadataPath: string
  readonly connectPeer: ConnectPeer
  /** Creates the initial hard state (term 0, no vote) if there is none. */
  readonly createHardState: () => Promise<void>
  readonly callers?: Callers | undefined
}

/**
 * The nodes that connect to this node. Its configured voter list may be outdated, so that its probes miss an existing cluster. But the
 * nodes of that cluster keep dialing each of their voters, and such a connection keeps this node from founding a second cluster.
 */
interface Callers {
  /** An authenticated node that has connected as a member of a cluster, if there was one. */
  readonly member: () => { readonly nodeId: NodeId; readonly clusterId: ClusterId | null } | null
  /** Whether this node waits CALLER_WAIT_MS for such a connection before it founds a cluster. */
  readonly areAwaited: boolean
}

export class ClusterFormation {
  readonly #options: FormationOptions
  readonly #file: FormationFile
  readonly #retryBackoffSleeper: InterruptibleSleep
  #membership: QuorumMembership | null = null
  #lastWarning = { text: '', atMs: 0 }

  constructor(options: FormationOptions) {
    this.#options = options
    this.#file = new FormationFile(options.environment, options.metadataPath)
    this.#retryBackoffSleeper = new InterruptibleSleep(options.environment.clock)
  }

  /** Null until the cluster is bootstrapped or discovered. */
  get membership(): QuorumMembership | null {
    return this.#membership
  }

  /** Reads the stored quorum membership; null in an empty data directory. */
  async load(): Promise<QuorumMembership | null> {
    const membership = await this.#file.read()
    if (membership === null) return null
    const { directory } = this.#options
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

  /** Retries until the cluster is bootstrapped or discovered. Resolves to null after `stop`. */
  async run(): Promise<QuorumMembership | null> {
    const { environment, callers } = this.#options
    const foundAtMs = environment.clock.monotonicMs() + (callers?.areAwaited === true ? CALLER_WAIT_MS : 0)
    for (let attempt = 1; !this.#retryBackoffSleeper.isStopped; attempt++) {
      const membership = await this.#tryJoinOrBootstrap(foundAtMs)
      if (membership !== null) return membership
      const { random } = environment
      await this.#retryBackoffSleeper.sleep(backoffMs({ attempt, maxMs: BACKOFF_MAX_MS, random }))
    }
    return null
  }

  stop(): void {
    this.#retryBackoffSleeper.stop()
  }

  /**
   * Reports whether this node already belongs to a cluster. Throws if the directory has a cluster id but no formation file:
   * reporting it as empty could bootstrap a second cluster.
   */
  discoveryResponse(): DiscoveryResponse {
    const { directory, voters } = this.#options
    if (this.#membership === null && directory.clusterId !== null) {
      throw new VltavaError(
        'INCONSISTENT_CLUSTER_ID',
        `This directory belongs to cluster ${directory.clusterId} but has lost its metadata.`,
      )
    }
    const formation = this.#membership?.formation ?? null
    return { directoryId: directory.directoryId, voters, formation }
  }

  /** @param foundAtMs the earliest time for a new cluster. Joining an existing one does not wait. */
  async #tryJoinOrBootstrap(foundAtMs: number): Promise<QuorumMembership | null> {
    const { voters, nodeId } = this.#options
    const others = voters.filter((voter) => voter !== nodeId)
    const responses = (await Promise.all(others.map((other) => this.#queryVoterClusterState(other)))).filter(
      (response) => response !== null,
    )
    if (this.#retryBackoffSleeper.isStopped) return null
    const formed = responses.filter(({ formation }) => formation !== null)
    if (formed.length > 0) return await this.#joinExistingCluster(formed)
    return await this.#bootstrapCluster(responses, foundAtMs)
  }

  async #queryVoterClusterState(nodeId: NodeId): Promise<PeerDiscoveryResponse | null> {
    const { connectPeer, directory, voters, environment } = this.#options
    try {
      const connection = await connectPeer(nodeId)
      const request = { directoryId: directory.directoryId, voters }
      const { body } = await connection.request(quorumProbe, request, {
        timeoutMs: Math.max(ROUND_TRIP_TIMEOUT_MS, this.#options.electionTimeoutMs),
      })
      return { nodeId, ...body }
    } catch (thrown) {
      const { code, message } = toVltavaError(thrown)
      environment.log.debug('voter-did-not-answer', { voterId: nodeId, code, reason: message })
      return null
    }
  }

  /** Joins an existing cluster: as an initial voter, or as a learner. */
  async #joinExistingCluster(responses: readonly PeerDiscoveryResponse[]): Promise<QuorumMembership | null> {
    const { nodeId, directory } = this.#options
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
    const { environment, directory, metadataPath } = this.#options
    const reason =
      'this directory belongs to the cluster but has no metadata; it may have voted and forgotten it'
    const files = await environment.fileSystem.list(metadataPath)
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
    await directory.forgetMetadataLog()
    const voterDirectoryId = randomId(this.#options.environment.random)
    return await this.#persist({
      formation,
      isVoter: false,
      takesPart: true,
      voterDirectoryId,
      isNewcomer: true,
    })
  }

  /** Bootstraps a new cluster if all voters responded with the same voter list and this node has the lowest id. */
  async #bootstrapCluster(
    responses: readonly PeerDiscoveryResponse[],
    foundAtMs: number,
  ): Promise<QuorumMembership | null> {
    const { voters, nodeId, directory, environment } = this.#options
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
    if (responses.length < voters.length - 1 || voters.some((voter) => voter < nodeId)) return null
    const waitMs = foundAtMs - environment.clock.monotonicMs()
    if (waitMs > 0) {
      await this.#retryBackoffSleeper.sleep(waitMs)
      if (this.#retryBackoffSleeper.isStopped) return null
    }
    const member = this.#options.callers?.member() ?? null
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
      clusterId: randomId(this.#options.environment.random),
      voters: voters.map((voter) => ({ nodeId: voter, directoryId: directories.get(voter)! })),
    }
    return await this.#persist({ formation, isVoter: true, takesPart: true })
  }

  async #persist(membership: QuorumMembership): Promise<QuorumMembership> {
    // Write order: Raft hard state, formation file, cluster id. If a later file exists without an earlier one, data was lost.
    await this.#options.createHardState()
    await this.#file.write(membership)
    await this.#adoptMembership(membership)
    const { clusterId, voters } = membership.formation
    this.#options.environment.log.info('cluster-joined', {
      clusterId,
      voters: voters.map(({ nodeId }) => nodeId),
      isVoter: membership.isVoter,
    })
    return membership
  }

  async #adoptMembership(membership: QuorumMembership): Promise<void> {
    const { directory } = this.#options
    if (directory.clusterId === null) await directory.adoptClusterId(membership.formation.clusterId)
    this.#membership = membership
  }

  #warnNotVoter(reason: string, detail: string): void {
    const { environment, directory } = this.#options
    environment.log.warn('not-a-voter', { directoryId: directory.directoryId, reason, detail })
  }

  #warn(event: string, reason: string): void {
    const nowMs = this.#options.environment.clock.monotonicMs()
    if (this.#lastWarning.text === reason && nowMs - this.#lastWarning.atMs < WARNING_INTERVAL_MS) return
    this.#lastWarning = { text: reason, atMs: nowMs }
    this.#options.environment.log.warn(event, { reason })
  }
}

/**
 * Reports a configured voter list that names none of the other current voters. A controller that loses its disk finds its cluster again
 * only through a node in that list.
 */
export function voterListProblems(
  nodeId: NodeId,
  { listed, voters }: Record<'listed' | 'voters', readonly { readonly nodeId: NodeId }[]>,
): readonly NodeFinding[] {
  const others = voters.map((voter) => voter.nodeId).filter((id) => id !== nodeId)
  if (others.length === 0 || listed.some((known) => others.includes(known.nodeId))) return []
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
