// Protects the metadata from a controller that was started on an old copy of its disk (ADR 93). Raft assumes that no disk goes back in
// time. If one does, it can help to elect a leader that lacks committed entries, and the log then has two histories.
//
// So candidates and new leaders send a summary of their log with their Raft messages. It has the last committed entry and the lineage,
// which names the last entry of each recent term, with a checksum. This guard reads the summaries before Raft sees the messages. It drops
// the messages of a leader of another history, and withholds the vote from a candidate that lacks committed entries.

import type { Task, TaskScope } from '../base/async/task-scope.ts'
import { isStandbyNode } from '../core/metadata/cluster-image.ts'
import type { Message } from '../core/raft/messages.ts'
import { isLeaderMessage } from '../core/raft/raft.ts'
import type { EntryId } from '../core/raft/raft-log.ts'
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
import type { Controller } from './controller.ts'
import type { ControllerEnvironment } from './controller-environment.ts'
import type { RaftDriver } from './raft-driver.ts'

/** The request for a peer's summary is retried after any error, because the peer may still be starting. */
const SURVEY: Task<Error> = { name: 'voter-survey', onError: { retry: Error, backoff: 50 } }

export interface LineageGuardOptions {
  readonly environment: ControllerEnvironment
  readonly tasks: TaskScope
  readonly nodeId: NodeId
  readonly controller: Controller
  readonly driver: RaftDriver
}

/** What is known of one process run of a peer. */
interface PeerRun {
  readonly incarnationId: IncarnationId
  /** The term in which this node has accepted the peer as the leader. */
  leaderTerm?: number
  /** The term in which the peer has accepted this node as the leader. */
  followerTerm?: number
}

export class LineageGuard {
  readonly #options: LineageGuardOptions
  // Both maps have at most one entry for each authenticated controller.
  readonly #runs = new Map<NodeId, PeerRun>()
  readonly #summaries = new Map<NodeId, LogSummary>()
  #surveyTasks: TaskScope | null = null
  /** The message about a *conflict*: this node and the leader, or a candidate, have different histories. null if none is known. */
  #conflict: string | null = null

  constructor(options: LineageGuardOptions) {
    this.#options = options
  }

  get summary(): LogSummary {
    const { controller, driver, environment } = this.#options
    const unapplied = driver.entriesAfter(controller.image.metadataOffset)
    return {
      term: driver.term,
      lineage: extendLineage(controller.lineage, unapplied, environment.cpu),
      committed: lastPositionOf(controller.lineage),
    }
  }

  get #advice(): string {
    const { controller, nodeId } = this.#options
    return metadataConflictAdvice(isStandbyNode(controller.image, nodeId))
  }

  /** Reports a conflict only while this node has no leader, since a member of a working quorum is not the node in conflict. */
  get problems(): readonly NodeFinding[] {
    if (this.#conflict === null || this.#options.driver.leader !== null) return []
    return [{ code: 'metadata-conflict', message: this.#conflict, advice: this.#advice }]
  }

  /**
   * Starts the *survey*, which asks the other controllers for their summaries; call it at the start. This node's disk may be an old copy,
   * so the node elects nobody until all of them have said what they have committed, or the timeout has passed.
   */
  survey(
    peerIds: readonly NodeId[],
    query: (peerId: NodeId) => Promise<LogSummary | undefined>,
    timeoutMs: number,
  ): void {
    if (peerIds.length === 0) return
    const tasks = this.#options.tasks.child()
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
    const committed = lastPositionOf(this.#options.controller.lineage)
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

  /** Whether Raft may see the message. */
  admits(message: Message, sender: IncarnationId, summary: LogSummary | undefined): boolean {
    const { type, from, term } = message
    const run = this.#runOf(from, sender)
    if (type === 'append-response' || type === 'snapshot-response') run.followerTerm = term
    if (summary !== undefined) this.#summaries.set(from, summary)
    if (summary !== undefined && isVoteRequest(message)) this.#checkCandidate(from, summary)
    if (!isLeaderMessage(message) || term < this.#options.driver.term || run.leaderTerm === term) return true
    // This is the first message of a leader in its term, so compare the histories. A summary is taken when its message is sent. If it has a
    // later term, the sender's log may have changed since it led, so the message cannot be checked and is dropped too.
    if (summary !== undefined && (summary.term !== term || this.#isInConflict(from, summary))) return false
    run.leaderTerm = term
    this.#conflict = null
    this.#surveyTasks?.cancel()
    return true
  }

  #isInConflict(leaderId: NodeId, leader: LogSummary): boolean {
    const position = findConflictWithLeader(this.summary, leader)
    if (position !== null) this.#report(position, conflictMessage(this.#options.nodeId, leaderId))
    return position !== null
  }

  /**
   * Reports a conflict if this node and the candidate have each committed metadata that the other lacks. Voters of two histories refuse
   * each other, so there may never be a leader that reveals the conflict.
   */
  #checkCandidate(candidateId: NodeId, candidate: LogSummary): void {
    const { nodeId, driver } = this.#options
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
      this.#options.environment.log.error('metadata-conflict', {
        ...position,
        reason: message,
        advice: this.#advice,
      })
    this.#conflict = message
  }

  #runOf(nodeId: NodeId, incarnationId: IncarnationId): PeerRun {
    const known = this.#runs.get(nodeId)
    if (known?.incarnationId === incarnationId) return known
    const run = { incarnationId }
    this.#runs.set(nodeId, run)
    if (known !== undefined) this.#options.driver.onPeerRestarted(nodeId)
    return run
  }

  get #isSurveying(): boolean {
    return this.#surveyTasks?.isStopped === false
  }

  #endSurvey(): void {
    if (!this.#isSurveying) return
    this.#surveyTasks?.cancel()
    this.#options.driver.campaignSoon()
  }
}

export function conflictMessage(nodeId: NodeId, controllerId: NodeId): string {
  return `Node ${nodeId} has metadata that the active controller ${controllerId} has lost, so it keeps its data and stays out of the cluster`
}

function isVoteRequest({ type }: Message): boolean {
  return type === 'pre-vote' || type === 'vote'
}
