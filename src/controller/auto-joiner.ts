// Runs auto-join, by which the active controller gives a learner (a controller without a vote) its vote without an operator (ADR 65). A
// vote belongs to a data directory. If a voter has lost its disk, its new directory replaces the old one once that has been silent for a
// while.
//
// This file tracks when each controller was last heard from, and decide-voters.ts chooses each step. It needs no timer: a learner
// responds to every Raft heartbeat, and each of its messages triggers the next step.

import type { TaskRun } from '../base/async/task-monitor.ts'
import type { TaskScope } from '../base/async/task-scope.ts'
import { hasVote } from '../core/metadata/cluster-image.ts'
import {
  decideAutoJoin,
  type NonVoter,
  nonVotersOf,
  type ObservedController,
  type QuorumObservation,
} from '../core/metadata/decisions/decide-voters.ts'
import { VltavaError } from '../model/errors.ts'
import type { DirectoryId } from '../model/ids.ts'
import { QUORUM_MEMBERS_MAX } from '../model/limits.ts'
import type { Controller } from './controller.ts'
import type { ControllerEnvironment, ControllerSettings } from './controller-environment.ts'
import type { RaftDriver } from './raft-driver.ts'

/**
 * A voter's directory counts as lost after this many election timeouts of silence. A running voter that gets no heartbeats campaigns at
 * least every two election timeouts, so it would have been heard.
 */
const LOST_DIRECTORY_ELECTION_TIMEOUTS = 3

export interface AutoJoinerOptions extends Pick<QuorumObservation, 'initialVoters' | 'configured'> {
  readonly environment: Pick<ControllerEnvironment, 'clock' | 'log'>
  readonly tasks: TaskScope
  readonly settings: Pick<ControllerSettings, 'electionTimeoutMs'>
  readonly own: Sender
  readonly controller: Controller
  readonly driver: RaftDriver
}

type Sender = Omit<ObservedController, 'isCaughtUp'>

/** `isNewcomer` means that the sender's directory joined as a learner, and has had no vote that the metadata does not record. */
interface LastMessage extends Pick<Sender, 'url' | 'isNewcomer'> {
  readonly atMs: number
}

export class AutoJoiner {
  readonly #options: AutoJoinerOptions
  /** Keyed by directory id, because two processes may claim one node id. The directory that was heard least recently comes first. */
  readonly #lastMessages = new Map<DirectoryId, LastMessage>()
  /** An inactive controller hears only its leader, so silence counts from when this node became active. */
  #activeSince: { readonly term: number; readonly atMs: number } | null = null
  #isStepInFlight = false

  constructor(options: AutoJoinerOptions) {
    this.#options = options
  }

  /** Call after Raft has handled the message. */
  onMessage(sender: Sender): void {
    const { controller, environment, tasks } = this.#options
    const { directoryId, isNewcomer } = sender
    const atMs = environment.clock.monotonicMs()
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
    const { initialVoters, configured, own, driver } = this.#options
    const followers = driver.followers.map(({ id: nodeId, directoryId, isCaughtUp }): ObservedController => {
      const { url = null, isNewcomer = true } = this.#lastMessages.get(directoryId) ?? {}
      return { nodeId, directoryId, url, isNewcomer, isCaughtUp }
    })
    const controllers = [{ ...own, isCaughtUp: true }, ...followers]
    return { initialVoters, configured, controllers, isSilent: (directoryId) => this.#isSilent(directoryId) }
  }

  /** The controllers that have no vote in the committed metadata, each with the reason. */
  nonVoters(): readonly NonVoter[] {
    return nonVotersOf(this.#options.controller.image, this.observe())
  }

  #isSilent(directoryId: DirectoryId): boolean {
    if (this.#activeSince === null) return false
    const { environment, settings } = this.#options
    const sinceMs = Math.max(this.#activeSince.atMs, this.#lastMessages.get(directoryId)?.atMs ?? 0)
    const silentMs = environment.clock.monotonicMs() - sinceMs
    return silentMs >= settings.electionTimeoutMs * LOST_DIRECTORY_ELECTION_TIMEOUTS
  }

  async #step(run: TaskRun): Promise<void> {
    const { controller, environment } = this.#options
    this.#isStepInFlight = true
    try {
      const step = await controller.run((context) => decideAutoJoin(context, this.observe()))
      if (step === null) return
      const voters = controller.image.voters.map((voter) => voter.nodeId)
      environment.log.info('vote-changed', { voterId: step.nodeId, change: step.change, voters })
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      // Another change is in flight, or the leadership moves. The learner's next message brings another attempt.
      run.recordFailure(thrown)
      environment.log.debug('auto-join-deferred', { code: thrown.code, reason: thrown.message })
    } finally {
      this.#isStepInFlight = false
    }
  }
}
