// Protects the metadata from a controller that was started on an old copy of its disk (ADR 93). Raft assumes that no disk goes back in
// time. If one does, it can help to elect a leader that lacks committed entries, and the log then has two histories.
//
// So candidates and new leaders send a summary of their log with their Raft messages. It has the last committed entry and the lineage,
// which names the last entry of each recent term, with a checksum. `LineageGuard` reads the summaries before Raft sees the messages. It
// drops the messages of a leader of another history, and withholds the vote from a candidate that lacks committed entries.
// `BrokerConflicts` does the same check for brokers.
import type { Task, TaskScope } from '../base/async/task-scope.ts'
import { isStandbyNode } from '../core/metadata/cluster-image.ts'
import type { Message } from '../core/raft/messages.ts'
import { isLeaderMessage } from '../core/raft/raft.ts'
import type { EntryId } from '../core/raft/raft-log.ts'
import type { Connection } from '../io/net/connection.ts'
import { VltavaError } from '../model/errors.ts'
import type { IncarnationId, NodeId } from '../model/ids.ts'
import {
  extendLineage,
  findConflictWithLeader,
  isBehindPeer,
  type LogSummary,
  lacksPosition,
  lastPositionOf,
  type MetadataPosition,
  metadataConflictAdvice,
} from '../model/metadata-lineage.ts'
import type { NodeFinding } from '../model/problems.ts'
import type { QuorumContext } from './controller.ts'
import { COMMAND_TIMEOUT_MS, peerIdentity } from './controller-context.ts'

/** The request for a peer's summary is retried after any error, because the peer may still be starting. */
const SURVEY: Task<Error> = { name: 'voter-survey', onError: { retry: Error, backoff: 50 } }

/** What is known of one process run of a peer. */
interface PeerRun {
  readonly incarnationId: IncarnationId
  /** The term in which this node has accepted the peer as the leader. */
  leaderTerm?: number
  /** The term in which the peer has accepted this node as the leader. */
  followerTerm?: number
}

export class LineageGuard {
  readonly #context: QuorumContext
  // Both maps have at most one entry for each authenticated controller.
  readonly #runs = new Map<NodeId, PeerRun>()
  readonly #summaries = new Map<NodeId, LogSummary>()
  #surveyTasks: TaskScope | null = null
  /** The message about a *conflict*: this node and the leader, or a candidate, have different histories. null if none is known. */
  #conflict: string | null = null

  constructor(context: QuorumContext) {
    this.#context = context
  }

  get summary(): LogSummary {
    const { controller, driver, cpu } = this.#context
    const unapplied = driver.entriesAfter(controller.image.metadataOffset)
    return {
      term: driver.term,
      lineage: extendLineage(controller.lineage, unapplied, cpu),
      committed: lastPositionOf(controller.lineage),
    }
  }

  get #advice(): string {
    const { controller, nodeId } = this.#context
    return metadataConflictAdvice(isStandbyNode(controller.image, nodeId))
  }

  /** Reports a conflict only while this node has no leader, since a member of a working quorum is not the node in conflict. */
  get problems(): readonly NodeFinding[] {
    if (this.#conflict === null || this.#context.driver.leader !== null) return []
    return [{ code: 'metadata-conflict', message: this.#conflict, advice: this.#advice }]
  }

  /**
   * Starts the *survey*, which asks the other controllers for their summaries; call it at the start. This node's disk may be an old copy,
   * so the node elects nobody until all of them have said what they have committed, the timeout has passed, or it has accepted a leader.
   */
  survey(
    peerIds: readonly NodeId[],
    query: (peerId: NodeId) => Promise<LogSummary | undefined>,
    timeoutMs: number,
  ): void {
    if (peerIds.length === 0) return
    const tasks = this.#context.tasks.child()
    this.#surveyTasks = tasks
    tasks.own(tasks.clock.setTimer(timeoutMs, () => this.#endSurvey()))
    let pendingCount = peerIds.length
    for (const peerId of peerIds)
      tasks.spawn(SURVEY, async () => {
        const summary = await query(peerId)
        if (summary !== undefined && !this.#summaries.has(peerId)) this.#summaries.set(peerId, summary)
        if (--pendingCount === 0) this.#endSurvey()
      })
  }

  /**
   * Whether this node may support a candidate whose log ends in `last`. It supports none during the survey, and afterwards none that lacks
   * an entry which this node or a peer has committed. If no disk is an old copy, such a candidate could not have won anyway.
   */
  mayLead(candidate: NodeId, last: EntryId): boolean {
    if (this.#isSurveying) return false
    const committed = lastPositionOf(this.#context.controller.lineage)
    const claimed = this.#summaries.get(candidate)
    if (claimed !== undefined && lacksPosition(claimed.lineage, committed)) return false
    return ![...this.#summaries.values()].some((peer) => isBehindPeer(last, peer, committed))
  }

  /**
   * The summary to send with a message, if any. Every vote request has one. A leader's messages have one until the receiving process has
   * accepted this node as the leader of the term.
   */
  summaryFor(message: Message, receiver: IncarnationId | undefined): LogSummary | undefined {
    if (!isLeaderMessage(message)) return isVoteRequest(message) ? this.summary : undefined
    const run = this.#runs.get(message.to)
    return run?.followerTerm === message.term && run.incarnationId === receiver ? undefined : this.summary
  }

  /**
   * Call with each Raft message before Raft sees it. Records what the message shows about its sender, and decides whether Raft gets it. The
   * messages of a leader of the current or a later term are dropped until its history has been accepted for that term. All other messages
   * are delivered. Votes are withheld separately: Raft calls `mayLead`, as wired in voter.ts.
   */
  onMessage(message: Message, sender: IncarnationId, summary: LogSummary | undefined): 'deliver' | 'drop' {
    const { type, from, term } = message
    const run = this.#trackRun(from, sender)
    if (type === 'append-response' || type === 'snapshot-response') run.followerTerm = term
    if (summary !== undefined) this.#summaries.set(from, summary)
    if (summary !== undefined && isVoteRequest(message)) this.#checkCandidate(from, summary)
    const isFromNewLeader =
      isLeaderMessage(message) && term >= this.#context.driver.term && run.leaderTerm !== term
    if (!isFromNewLeader) return 'deliver'
    // A leader omits its summary only after this process has accepted it. So a new leader lacks one only if its release is older than the
    // summaries, and there is then nothing to compare.
    if (summary !== undefined) {
      // A summary is taken when its message is sent. If it has a later term, the sender's log may have changed since it led.
      if (summary.term !== term) return 'drop'
      if (this.#reportIfInConflict(from, summary)) return 'drop'
    }
    run.leaderTerm = term
    this.#conflict = null
    this.#surveyTasks?.cancel()
    return 'deliver'
  }

  /** Returns whether the leader has another history than this node. */
  #reportIfInConflict(leaderId: NodeId, leader: LogSummary): boolean {
    const position = findConflictWithLeader(this.summary, leader)
    if (position !== null) this.#report(position, conflictMessage(this.#context.nodeId, leaderId))
    return position !== null
  }

  /**
   * Reports a conflict if this node and the candidate have each committed metadata that the other lacks. Voters of two histories refuse
   * each other, so there may never be a leader that reveals the conflict.
   */
  #checkCandidate(candidateId: NodeId, candidate: LogSummary): void {
    const { nodeId, driver } = this.#context
    if (driver.leader !== null || this.#conflict !== null) return
    const { lineage, committed } = this.summary
    if (lacksPosition(candidate.lineage, committed) && lacksPosition(lineage, candidate.committed))
      this.#report(
        committed!,
        `Controllers ${nodeId} and ${candidateId} have each committed metadata that the other lacks`,
      )
  }

  #report(position: MetadataPosition, message: string): void {
    if (this.#conflict !== message)
      this.#context.log.error('metadata-conflict', {
        ...position,
        reason: message,
        advice: this.#advice,
      })
    this.#conflict = message
  }

  /** Returns the peer's current run. If that replaces an earlier one, it tells Raft that the peer has restarted. */
  #trackRun(nodeId: NodeId, incarnationId: IncarnationId): PeerRun {
    const known = this.#runs.get(nodeId)
    if (known?.incarnationId === incarnationId) return known
    const run = { incarnationId }
    this.#runs.set(nodeId, run)
    if (known !== undefined) this.#context.driver.onPeerRestarted(nodeId)
    return run
  }

  get #isSurveying(): boolean {
    return this.#surveyTasks?.isStopped === false
  }

  #endSurvey(): void {
    if (!this.#isSurveying) return
    this.#surveyTasks?.cancel()
    this.#context.driver.campaignSoon()
  }
}

function conflictMessage(nodeId: NodeId, controllerId: NodeId): string {
  return `Node ${nodeId} has metadata that the active controller ${controllerId} has lost, so it keeps its data and stays out of the cluster`
}

function isVoteRequest({ type }: Message): boolean {
  return type === 'pre-vote' || type === 'vote'
}

/**
 * Refuses brokers that have applied metadata which this controller's log lacks, as happens when a controller starts on an old copy of its
 * disk (ADR 93). A broker's requests name the last entry that it has applied, and this class looks that entry up in the controller's
 * lineage, a summary of its log. A broker that followed the older history would delete or truncate logs because of assignments and leaders
 * that were replaced long ago.
 */
export class BrokerConflicts {
  readonly #context: QuorumContext
  /** The connection on which each broker was refused. A broker that connects again is checked anew. */
  readonly #refused = new Map<NodeId, Connection>()

  constructor(context: QuorumContext) {
    this.#context = context
  }

  get problems(): readonly NodeFinding[] {
    const { nodeId, controller } = this.#context
    if (controller.activeTerm === null) return []
    return [...this.#refused]
      .filter(([, connection]) => connection.isOpen)
      .map(([brokerId]) => ({
        code: 'metadata-conflict',
        message: conflictMessage(brokerId, nodeId),
        advice: this.#adviceFor(brokerId),
      }))
  }

  #adviceFor(brokerId: NodeId): string {
    return metadataConflictAdvice(isStandbyNode(this.#context.controller.image, brokerId))
  }

  /**
   * Runs the handler of a broker's request, unless this controller lacks `applied`, the last entry that the broker has applied. Once a
   * request was refused, so is every later request on its connection, including those without `applied`.
   * @throws VltavaError INCONSISTENT_CLUSTER_ID
   */
  unlessInConflict<T>(
    connection: Connection,
    applied: MetadataPosition | undefined,
    handle: () => Promise<T>,
  ): Promise<T> {
    const { controller } = this.#context
    const brokerId = peerIdentity(connection).nodeId
    const isSuspect =
      this.#refused.get(brokerId) === connection || lacksPosition(controller.lineage, applied ?? null)
    return isSuspect ? this.#refuse(brokerId, connection) : handle()
  }

  async #refuse(brokerId: NodeId, connection: Connection): Promise<never> {
    const { nodeId, controller, driver } = this.#context
    controller.requireActive()
    if (this.#refused.get(brokerId) !== connection) {
      // A deposed controller also lacks entries, those of its successor. So confirm first that this node still leads.
      await driver.readBarrier(COMMAND_TIMEOUT_MS)
      this.#refused.set(brokerId, connection)
    }
    throw new VltavaError(
      'INCONSISTENT_CLUSTER_ID',
      `${conflictMessage(brokerId, nodeId)}. ${this.#adviceFor(brokerId)}`,
    )
  }
}
