// Runs auto-join, by which the active controller gives a learner (a controller without a vote) its vote without an operator (ADR 65). A
// vote belongs to a data directory. If a voter has lost its disk, its new directory replaces the old one once that has been silent for a
// while.
//
// This file tracks when each controller was last heard from, and decide-voters.ts chooses each step. It needs no timer: a learner
// responds to every Raft heartbeat, and each of its messages triggers the next step.
//
// `ownVoteOf`, at the end, is the other side: it tells any controller whether it still waits for a vote of its own.

import type { TaskRun } from '../base/async/task-scope.ts'
import { type ClusterImage, hasVote, isStandbyNode } from '../core/metadata/cluster-image.ts'
import {
  type ControllerIdentity,
  decideAutoJoin,
  isRemovedByOperator,
  type NonVoter,
  nonVotersOf,
  type ObservedController,
  type QuorumObservation,
} from '../core/metadata/decisions/decide-voters.ts'
import { VltavaError } from '../model/errors.ts'
import type { DirectoryId, NodeId } from '../model/ids.ts'
import { QUORUM_MEMBERS_MAX, VOTERS_MAX } from '../model/limits.ts'
import type { QuorumContext } from './controller.ts'

/**
 * A voter's directory counts as lost after this many election timeouts of silence. A running voter that gets no heartbeats campaigns at
 * least every two election timeouts, so it would have been heard.
 */
const LOST_DIRECTORY_ELECTION_TIMEOUTS = 3

/**
 * A directory `isNewcomer` if it joined as a learner under a release with auto-join. An older one may lack its vote because an operator
 * removed it before the metadata recorded such removals.
 */
type Sender = Omit<ObservedController, 'isCaughtUp'>

export class AutoJoiner {
  readonly #context: QuorumContext
  /** Keyed by directory id, because two processes may claim one node id. The directory that was heard least recently comes first. */
  readonly #lastMessages = new Map<
    DirectoryId,
    Pick<Sender, 'url' | 'isNewcomer'> & { readonly atMs: number }
  >()
  /** An inactive controller hears only its leader, so silence counts from when this node became active. */
  #activeSince: { readonly term: number; readonly atMs: number } | null = null
  #isStepInFlight = false

  constructor(context: QuorumContext) {
    this.#context = context
  }

  /** Call after Raft has handled the message. */
  onMessage(sender: Sender): void {
    const { controller, clock, tasks } = this.#context
    const { directoryId, isNewcomer } = sender
    const atMs = clock.monotonicMs()
    const url = sender.url ?? this.#lastMessages.get(directoryId)?.url ?? null
    this.#lastMessages.delete(directoryId)
    this.#lastMessages.set(directoryId, { atMs, url, isNewcomer })
    // Forget the directory that was heard least recently.
    if (this.#lastMessages.size > QUORUM_MEMBERS_MAX)
      this.#lastMessages.delete(this.#lastMessages.keys().next().value!)

    const term = controller.activeTerm
    if (term === null) return
    if (this.#activeSince?.term !== term) this.#activeSince = { term, atMs }
    if (this.#isStepInFlight || hasVote(controller.image, sender)) return
    tasks.spawn({ name: 'auto-join', onError: 'fatal' }, (run) => this.#step(run))
  }

  /** What this node knows about the controllers. Call it on the active controller, since only that one knows who follows the log. */
  observe(): QuorumObservation {
    const { initialVoters, configuredVoters: configured, nodeId, directoryId, url, driver } = this.#context
    const own = { nodeId, directoryId, url, isNewcomer: false, isCaughtUp: true }
    const followers = driver.followers.map(({ id: nodeId, directoryId, isCaughtUp }): ObservedController => {
      const { url = null, isNewcomer = true } = this.#lastMessages.get(directoryId) ?? {}
      return { nodeId, directoryId, url, isNewcomer, isCaughtUp }
    })
    const controllers = [own, ...followers]
    return { initialVoters, configured, controllers, isSilent: (directoryId) => this.#isSilent(directoryId) }
  }

  /** The controllers that have no vote in the committed metadata, each with the reason. */
  nonVoters(): readonly NonVoter[] {
    return nonVotersOf(this.#context.controller.image, this.observe())
  }

  #isSilent(directoryId: DirectoryId): boolean {
    if (this.#activeSince === null) return false
    const { clock, settings } = this.#context
    const sinceMs = Math.max(this.#activeSince.atMs, this.#lastMessages.get(directoryId)?.atMs ?? 0)
    const silentMs = clock.monotonicMs() - sinceMs
    return silentMs >= settings.electionTimeoutMs * LOST_DIRECTORY_ELECTION_TIMEOUTS
  }

  async #step(run: TaskRun): Promise<void> {
    const { controller, log } = this.#context
    this.#isStepInFlight = true
    try {
      const step = await controller.run((context) => decideAutoJoin(context, this.observe()))
      if (step === null) return
      const voters = controller.image.voters.map((voter) => voter.nodeId)
      log.info('vote-changed', { voterId: step.nodeId, change: step.change, voters })
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      // Another change is in flight, or the leadership moves. The learner's next message brings another attempt.
      run.recordFailure(thrown)
      log.debug('auto-join-deferred', { code: thrown.code, reason: thrown.message })
    } finally {
      this.#isStepInFlight = false
    }
  }
}

/**
 * How long after its start the second of three controllers waits for the third. It then counts as in sync without a vote, because
 * a deployment may start the third only after that.
 */
export const THIRD_CONTROLLER_WAIT_MS = 10_000

export interface OwnVoteFacts extends ControllerIdentity {
  readonly directoryId: DirectoryId
  readonly image: Pick<ClusterImage, 'clusterId' | 'voters' | 'voteChanges' | 'standbys'>
  readonly isCaughtUp: boolean
  readonly initialVoters: readonly NodeId[]
  /** The number of controllers in this node's `controller.quorum.voters`. */
  readonly configuredCount: number
  readonly uptimeMs: number
}

/** The state `standby` means that no vote is due now, but one may be later. It is not limited to standby nodes. */
export type OwnVote =
  | { readonly state: 'voter' | 'removed' | 'standby' }
  | { readonly state: 'pending'; readonly reason: string }

/**
 * Tells whether this controller has its vote in the quorum, still waits for it, or is not due to get one. The node's in-sync check uses the
 * answer. Only committed metadata counts, and only once the node has caught up: the log on a disk that was away still shows the vote that
 * the node had back then.
 */
export function ownVoteOf(facts: OwnVoteFacts): OwnVote {
  const { image, nodeId } = facts
  if (!facts.isCaughtUp || image.clusterId === null)
    return { state: 'pending', reason: 'the controller has not caught up with the metadata yet' }
  if (hasVote(image, facts)) return { state: 'voter' }
  if (isStandbyNode(image, nodeId)) return { state: 'standby' }
  if (isRemovedByOperator(image, facts, facts.initialVoters)) return { state: 'removed' }
  if (!image.voters.some((voter) => voter.nodeId === nodeId)) {
    // No vote is due if the quorum is full. Nor is one due beside a single voter, because a quorum of two survives no more failures than a
    // quorum of one. The exception is a node that has just started, and expects a third controller.
    const expectsThird = facts.configuredCount > 2 && facts.uptimeMs < THIRD_CONTROLLER_WAIT_MS
    const count = image.voters.length
    if (count >= VOTERS_MAX || (count === 1 && !expectsThird)) return { state: 'standby' }
  }
  return {
    state: 'pending',
    reason: 'the controller has no vote yet; if that lasts, "vltava cluster health" names the cause',
  }
}
