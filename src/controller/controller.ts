// Keeps the cluster's metadata, and commits every change to it through Raft. It is the counterpart of Kafka's QuorumController.
//
// Every controller applies the committed entries of the Raft log to its metadata image. Only the Raft leader, the active controller, makes
// changes. Each change is a command: a synchronous function that reads the image, and returns metadata records and a response. Its logic
// is in src/core/metadata/. `run` proposes the records as one Raft entry, and returns the response once that entry is committed.
//
// A command does not wait for earlier commands to commit. It reads the speculative image, which is the committed image plus all records
// that this controller has proposed. If the controller loses its leadership, it discards that image and fails the waiting commands.
//
// raft-driver.ts calls `restore`, `apply` and `updateRole`. For as long as the controller is active, it also runs the brokers' sessions,
// the return of leadership to preferred replicas, and the unclean elections (`#activate`).

import { assert } from '../base/assert.ts'
import { AdaptiveTimeout } from '../base/async/deadlines.ts'
import { NEVER, type TaskRun, type TaskScope } from '../base/async/task-scope.ts'
import type { Clock, Timer } from '../base/clock.ts'
import type { ExpiredBroker } from '../core/metadata/broker-liveness.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../core/metadata/cluster-image.ts'
import { decideFenceBroker } from '../core/metadata/decisions/decide-brokers.ts'
import { decideFormCluster } from '../core/metadata/decisions/decide-cluster.ts'
import { decidePreferredLeaders } from '../core/metadata/decisions/decide-elections.ts'
import type { Decision, DecisionContext } from '../core/metadata/decisions/decision.ts'
import { applyBatch, SpeculativeImage } from '../core/metadata/image-apply.ts'
import { type MetadataRecord, metadataBatchSchema } from '../core/metadata/metadata-records.ts'
import {
  inFinalizedFormats,
  nodesBelowMetadataVersion,
  type QuorumMember,
} from '../core/metadata/readable-records.ts'
import { ENTRY_ABSOLUTE_MAX_BYTES, type Entry, type VoterKey } from '../core/raft/messages.ts'
import type { Snapshot } from '../core/raft/raft-log.ts'
import { decodeWire, encodeWire } from '../formats/protocol/wire/codec.ts'
import { migrationRecords } from '../migrations/metadata-version.ts'
import { VltavaError } from '../model/errors.ts'
import type { MetadataOffset, NodeId } from '../model/ids.ts'
import { METADATA_VERSION } from '../model/metadata-format-changes.ts'
import { EMPTY_LINEAGE, extendLineage, type Lineage } from '../model/metadata-lineage.ts'
import { BrokerSessions } from './broker-sessions.ts'
import { CommittedLog } from './committed-log.ts'
import { COMMAND_TIMEOUT_MS, type VoterContext } from './controller-context.ts'
import { DiskSurvey } from './disk-survey.ts'
import { LeaderBalancer } from './leader-balancer.ts'
import {
  decodeSnapshot,
  type LoadedSnapshot,
  lineageOfSnapshot,
  type SnapshotFiles,
  SnapshotGenerator,
  voterKeysOf,
} from './metadata-snapshots.ts'
import { proposalRejectedError, type RaftDriver, type StateMachine } from './raft-driver.ts'
import type { RaftPeers } from './raft-peers.ts'
import { UncleanElections } from './unclean-elections.ts'

/** The context of the parts that work on top of the controller and its Raft driver. */
export interface QuorumContext extends VoterContext {
  readonly controller: Controller
  readonly driver: RaftDriver
}

/** The state that exists only while this node is the active controller. It is created anew for each term. */
interface ActiveControllerState {
  readonly term: number
  readonly tasks: TaskScope
  readonly speculativeImage: SpeculativeImage
  readonly pendingCommands: PendingCommands
  readonly sessions: BrokerSessions
  readonly balancer: LeaderBalancer
  readonly uncleanElections: UncleanElections
}

/** A command. It changes the metadata only through the records that it returns, and it refuses a request by throwing a VltavaError. */
export type DecideCommand<Response> = (context: DecisionContext) => Decision<Response>

export class Controller implements StateMachine {
  /** The recent committed entries, which the brokers fetch. */
  readonly committedLog: CommittedLog
  readonly disks: DiskSurvey
  readonly #context: VoterContext
  readonly #peers: RaftPeers
  readonly #driver: () => RaftDriver
  readonly #snapshotGenerator: SnapshotGenerator
  readonly #imageListeners = new Set<(image: ClusterImage) => void>()
  #image: ClusterImage = EMPTY_IMAGE
  #lineage: Lineage = EMPTY_LINEAGE
  #activeTermState: ActiveControllerState | null = null
  #uncleanElectionCount = 0

  /** `driver` is a getter, because the Raft driver and the controller depend on each other. */
  constructor(
    context: VoterContext,
    peers: RaftPeers,
    driver: () => RaftDriver,
    snapshots: { readonly loaded: LoadedSnapshot | null; readonly files: SnapshotFiles },
  ) {
    const { loaded, files } = snapshots
    this.#context = context
    this.#peers = peers
    this.#driver = driver
    this.disks = new DiskSurvey(context.clock, this)
    this.committedLog = new CommittedLog(context.clock)
    if (loaded !== null) {
      this.#image = loaded.image
      this.#lineage = lineageOfSnapshot(loaded.snapshot, context.cpu)
      this.committedLog.restore(loaded.snapshot)
      this.#checkClusterId()
    }
    this.#snapshotGenerator = new SnapshotGenerator(context, files, (snapshot) => {
      const lastDropped = driver().compact(snapshot)
      if (lastDropped !== null) this.committedLog.compact(snapshot, lastDropped)
    })
  }

  /** The committed metadata. */
  get image(): ClusterImage {
    return this.#image
  }

  /** A summary of the log entries that `image` reflects. Nodes compare lineages to detect that they have different histories. */
  get lineage(): Lineage {
    return this.#lineage
  }

  /** The metadata version that a node must support to read the log, including uncommitted records. */
  get metadataVersion(): number {
    return this.#imageWithUncommitted.metadataVersion
  }

  /** The brokers and controllers that are not known to support this metadata version, and so keep its records from being written. */
  nodesBelowMetadataVersion(version: number): readonly NodeId[] {
    return nodesBelowMetadataVersion(this.#imageWithUncommitted, version, this.#otherQuorumMembers())
  }

  urlOf(nodeId: NodeId): string | null {
    const voter = this.#image.voters.find((candidate) => candidate.nodeId === nodeId)
    return voter?.url ?? this.#image.brokers.get(nodeId)?.url ?? null
  }

  /** The term in which this node is the active controller; null on an inactive controller. */
  get activeTerm(): number | null {
    return this.#activeTermState?.term ?? null
  }

  /** The sessions by which the active controller tracks broker liveness; null on an inactive controller. */
  get sessions(): BrokerSessions | null {
    return this.#activeTermState?.sessions ?? null
  }

  /** Throws NOT_CONTROLLER on an inactive controller. */
  get uncleanElections(): UncleanElections {
    if (this.#activeTermState === null) throw this.notControllerError()
    return this.#activeTermState.uncleanElections
  }

  /** The number of unclean elections that were committed while this node was the active controller. */
  get uncleanElectionCount(): number {
    return this.#uncleanElectionCount
  }

  onImage(listener: (image: ClusterImage) => void): () => void {
    this.#imageListeners.add(listener)
    return () => this.#imageListeners.delete(listener)
  }

  /** Replaces the image with a snapshot that the Raft leader has sent. */
  restore(snapshot: Snapshot): void {
    assert(this.#activeTermState === null, 'INV-21: the active controller loads a snapshot')
    const { cpu, log } = this.#context
    this.#image = decodeSnapshot(snapshot, cpu)
    this.#lineage = lineageOfSnapshot(snapshot, cpu)
    if (snapshot.voters !== undefined) assertSameVoters(this.#image, snapshot.voters)
    this.committedLog.restore(snapshot)
    this.#snapshotGenerator.resetSnapshotTriggers()
    log.info('metadata-snapshot-installed', { index: snapshot.index, term: snapshot.term })
    this.#publishImage()
  }

  /** Applies committed entries to the image. On the active controller, this also resolves the commands that waited for them. */
  apply(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const records = entry.data === null ? [] : decodeWire(metadataBatchSchema, entry.data)
      this.#image = applyBatch(this.#image, records, entry.index)
      if (this.#activeTermState !== null) this.#reportUncleanElections(records)
      this.committedLog.append(entry)
      if (entry.voters !== undefined) assertSameVoters(this.#image, entry.voters)
    }
    this.#checkClusterId()
    this.#lineage = extendLineage(this.#lineage, entries, this.#context.cpu)
    this.#snapshotGenerator.maybeSnapshot(entries, {
      lineage: this.#lineage,
      image: this.#image,
      term: entries.at(-1)!.term,
    })
    const active = this.#activeTermState
    if (active !== null) {
      for (const { index, term } of entries) active.pendingCommands.settleUpTo(index, term)
      active.sessions.onImage(this.#image)
    }
    this.#publishImage()
  }

  /** Makes this node the active controller once it leads Raft and has applied all earlier terms, and steps down when that term ends. */
  updateRole(): void {
    const { isLeaderReady, term } = this.#driver()
    if (this.#activeTermState !== null && !(isLeaderReady && term === this.#activeTermState.term))
      this.#stepDown()
    if (this.#activeTermState === null && isLeaderReady) this.#activate(term)
  }

  /**
   * Runs a command on the speculative image, and resolves to its response once its records are committed. The command runs and its records
   * are proposed before the first `await`, so each command sees the records of all earlier ones.
   *
   * A refusal, or a response without records, also waits until the speculative image is committed. It may depend on proposed records, and
   * those could still be lost.
   *
   * If the stored metadata needs a migration, that is proposed first, as an entry of its own. So no command ever sees unmigrated metadata.
   * @throws VltavaError NOT_CONTROLLER if this node is not the active controller, or stops being it; REQUEST_TIMED_OUT if the commit takes
   * too long. If the records had been proposed by then, they may still take effect.
   */
  async run<Response>(decide: DecideCommand<Response>, timeoutMs?: number): Promise<Response> {
    const active = this.#activeTermState
    if (active === null) throw this.notControllerError()
    const { speculativeImage, pendingCommands } = active
    const migration = migrationRecords(speculativeImage.image)
    if (migration.length > 0) this.#propose(active, { records: migration, response: null })
    let outcome: Decision<Response> | VltavaError
    try {
      const context = this.#decisionContext(speculativeImage)
      const decision = decide(context)
      outcome = { ...decision, records: inFinalizedFormats(context.image, decision.records) }
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      outcome = thrown
    }
    const hasProposedRecords = !(outcome instanceof VltavaError) && outcome.records.length > 0
    if (hasProposedRecords) this.#propose(active, outcome as Decision<Response>)
    const offset = speculativeImage.image.metadataOffset
    const committed =
      offset <= this.#image.metadataOffset
        ? null
        : pendingCommands.waitForCommit(offset, hasProposedRecords, timeoutMs)
    if (hasProposedRecords || migration.length > 0) this.#driver().flush()
    if (committed !== null) await committed
    if (outcome instanceof VltavaError) throw outcome
    return outcome.response
  }

  /**
   * Like `run`, for a command that must not run twice. Clients retry after NOT_CONTROLLER. So if this node loses its leadership after it
   * has proposed the records, it throws REQUEST_TIMED_OUT instead, which says that the outcome is unknown.
   */
  async runNonIdempotent<Response>(decide: DecideCommand<Response>, timeoutMs: number): Promise<Response> {
    try {
      return await this.run(decide, timeoutMs)
    } catch (thrown) {
      if (!(thrown instanceof VltavaError) || thrown.code !== 'NOT_CONTROLLER' || thrown.definite)
        throw thrown
      throw new VltavaError('REQUEST_TIMED_OUT', thrown.message, { cause: thrown })
    }
  }

  /** Runs the command of a background task, and returns whether it was committed. A refusal or a timeout is a failure of the task. */
  async runForTask(run: TaskRun, decide: DecideCommand<unknown>): Promise<boolean> {
    try {
      await this.run(decide)
      return true
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      const { code, message } = thrown
      run.recordFailure(thrown)
      this.#context.log.warn('controller-command-failed', {
        what: run.name,
        code,
        reason: message,
      })
      return false
    }
  }

  /** @throws VltavaError NOT_CONTROLLER */
  requireActive(): void {
    if (this.#activeTermState === null) throw this.notControllerError()
  }

  notControllerError(): VltavaError {
    const { nodeId } = this.#context
    const { leader } = this.#driver()
    const where =
      leader === null
        ? 'no node is known to be it'
        : leader === nodeId
          ? 'it is about to become it'
          : `node ${leader} is, as far as known`
    return new VltavaError('NOT_CONTROLLER', `Node ${nodeId} is not the active controller; ${where}.`)
  }

  /** Steps down, and resolves when no snapshot write is in flight. */
  async stop(): Promise<void> {
    if (this.#activeTermState !== null) this.#stepDown()
    this.#imageListeners.clear()
    await this.#snapshotGenerator.stop()
  }

  get #imageWithUncommitted(): ClusterImage {
    return this.#activeTermState?.speculativeImage.image ?? this.#image
  }

  #otherQuorumMembers(): readonly QuorumMember[] {
    const { nodeId: own } = this.#context
    const { voterSet, followers } = this.#driver()
    const ids = new Set([...voterSet.ids, ...followers.map(({ id }) => id)])
    ids.delete(own)
    // A new cluster has nothing to roll back to, so by default it starts with the newest metadata version. A voter that is known to lack
    // that version prevents this, but a voter that has not connected yet is assumed to have it.
    const assumed = this.#imageWithUncommitted.clusterId === null ? METADATA_VERSION : null
    return [...ids].map((nodeId) => ({
      nodeId,
      metadataVersion: this.#peers.metadataVersionOf(nodeId) ?? assumed,
    }))
  }

  #publishImage(): void {
    this.#checkClusterId()
    this.committedLog.wakeWaitingFetches()
    for (const listener of [...this.#imageListeners]) listener(this.#image)
    this.#activeTermState?.balancer.onImage(this.#image)
    this.#activeTermState?.uncleanElections.onImage()
  }

  #reportUncleanElections(records: readonly MetadataRecord[]): void {
    for (const record of records) {
      if (record.type !== 'partition-changed' || record.cause.kind !== 'unclean-election') continue
      const { topicId, partition, leader, cause } = record
      const topic = this.#image.topics.get(topicId)?.name
      this.#uncleanElectionCount++
      this.#context.log.warn('unclean-election', {
        topic,
        partition,
        leader,
        detail: cause.detail,
      })
    }
  }

  #checkClusterId(): void {
    const { clusterId } = this.#image
    const expected = this.#context.formation.clusterId
    assert(
      clusterId === null || clusterId === expected,
      `the metadata log is of cluster ${clusterId}, this directory of ${expected}`,
    )
  }

  #decisionContext({ image, nextOffset }: SpeculativeImage): DecisionContext {
    return {
      image,
      nextOffset,
      observerId: this.#context.nodeId,
      wallMs: this.#context.clock.wallMs(),
      nodesBelowVersion: (version) => this.nodesBelowMetadataVersion(version),
      replicasMax: this.sessions?.health.replicasMax,
      disks: this.disks,
    }
  }

  /** Hands the records to Raft as one entry. They become part of the speculative image only if Raft accepts the entry. */
  #propose(
    { speculativeImage, term }: ActiveControllerState,
    { records, voterChange }: Decision<unknown>,
  ): void {
    const data = encodeWire(metadataBatchSchema, records)
    if (data.length > ENTRY_ABSOLUTE_MAX_BYTES) {
      throw new VltavaError(
        'INVALID_REQUEST',
        `The change makes a metadata batch of ${data.length} bytes, at most ${ENTRY_ABSOLUTE_MAX_BYTES} are possible. ` +
          'Ask for less at once, for example for fewer partitions.',
      )
    }
    const nextImage = speculativeImage.imageAfterRecords(records)
    const result = this.#driver().propose(data, voterChange)
    if (result.kind === 'not-leader') throw this.notControllerError()
    if (result.kind !== 'accepted') throw proposalRejectedError(result)
    const { nextOffset } = speculativeImage
    assert(
      result.index === nextOffset && result.term === term,
      `proposed ${nextOffset} in term ${term}, accepted as ${result.index} in term ${result.term}`,
    )
    speculativeImage.accept(nextImage)
  }

  #activate(term: number): void {
    const { clock, log, settings, nodeId, incarnationId: own, formation } = this.#context
    const { lastIndex } = this.#driver()
    // Nothing has been proposed in this term yet, so the applied no-op entry must be the last one.
    assert(
      this.#image.metadataOffset === lastIndex,
      `the log ends at ${lastIndex}, but only ${this.#image.metadataOffset} is applied`,
    )
    const tasks = this.#context.tasks.child()
    const sessions = new BrokerSessions(
      {
        nodeId,
        term,
        clock,
        settings,
        // This node has no connection to itself. Its own broker counts as disconnected if another process registered it.
        isDisconnected: ({ brokerId, incarnationId }) =>
          brokerId === nodeId ? incarnationId !== own : this.#peers.isDown(brokerId, incarnationId),
        fence: (expired) => this.#fenceBroker(tasks, expired),
      },
      this.#image,
    )
    this.#activeTermState = {
      term,
      tasks,
      speculativeImage: new SpeculativeImage(this.#image),
      pendingCommands: new PendingCommands(clock, term),
      sessions,
      balancer: this.#newBalancer(tasks, sessions),
      uncleanElections: new UncleanElections({ ...this.#context, tasks }, this, sessions),
    }
    this.#activeTermState.uncleanElections.onImage()
    log.info('controller-active', { term, metadataOffset: lastIndex })
    if (this.#image.clusterId === null) {
      tasks.spawn({ name: 'form-cluster', onError: 'fatal' }, (run) =>
        this.runForTask(run, (context) => decideFormCluster(context, formation, settings.autoFinalize)),
      )
    }
  }

  #newBalancer(tasks: TaskScope, { health }: BrokerSessions): LeaderBalancer {
    const loop = tasks.whenWoken({ name: 'balance-leaders', onError: 'fatal' }, async (run) => {
      await this.runForTask(run, (context) => decidePreferredLeaders(context, health))
      return NEVER
    })
    return new LeaderBalancer(this.#context, this.#image, () => loop.wake())
  }

  #stepDown(): void {
    const { term, tasks, pendingCommands, sessions, balancer } = this.#activeTermState!
    this.#activeTermState = null
    sessions.stop()
    balancer.stop()
    tasks.cancel()
    this.#context.log.info('controller-standby', { term, leader: this.#driver().leader })
    pendingCommands.failAll()
    this.committedLog.wakeWaitingFetches()
  }

  #fenceBroker(tasks: TaskScope, expired: ExpiredBroker): Promise<boolean> {
    const { brokerId, brokerEpoch, evidence, detail } = expired
    this.#context.log.warn('broker-fenced', { brokerId, brokerEpoch, evidence, detail })
    return new Promise((resolve) => {
      if (tasks.isStopped) resolve(false)
      tasks.spawn({ name: 'fence-broker', onError: 'fatal' }, async (run) =>
        resolve(await this.runForTask(run, (context) => decideFenceBroker(context, expired))),
      )
    })
  }
}

function assertSameVoters(image: ClusterImage, voters: readonly VoterKey[]): void {
  const shown = (keys: readonly VoterKey[]): string =>
    keys.map(({ id, directoryId }) => `${id}@${directoryId}`).join(', ')
  const inImage = shown(voterKeysOf(image) ?? [])
  assert(inImage === shown(voters), `the records make ${inImage} the voters, their entry ${shown(voters)}`)
}

interface PendingCommand {
  /** The metadata offset that must be committed before the command's result is returned. */
  readonly offset: MetadataOffset
  /** Whether the command proposed records of its own. If so, losing leadership leaves its outcome unknown. */
  readonly hasProposedRecords: boolean
  readonly startedAtMs: number
  readonly timeoutTimer: Timer
  isSettled: boolean
  resolve(): void
  reject(error: VltavaError): void
}

/** Controller commands waiting for a commit, either of their own records or of earlier records that they depend on. */
class PendingCommands {
  readonly #clock: Clock
  readonly #term: number
  readonly #timeout: AdaptiveTimeout
  /** Sorted by offset. */
  #pending: PendingCommand[] = []

  constructor(clock: Clock, term: number) {
    this.#clock = clock
    this.#term = term
    this.#timeout = new AdaptiveTimeout(clock)
  }

  /** Resolves when this term's entry at the offset is committed. Rejects on timeout or loss of leadership. */
  waitForCommit(
    offset: MetadataOffset,
    hasProposedRecords: boolean,
    timeoutMs = this.#timeout.atLeast(COMMAND_TIMEOUT_MS),
  ): Promise<void> {
    assert(offset >= (this.#pending.at(-1)?.offset ?? 0), 'commands wait in the order of the log')
    return new Promise((resolve, reject) => {
      const timeoutTimer = this.#clock.setTimer(timeoutMs, () => {
        const what = hasProposedRecords ? 'The change was not committed' : 'The answer was not confirmed'
        const detail = `${what} within ${timeoutMs} ms; a majority of the voters must be reachable.`
        settleOnce(pending, () =>
          reject(new VltavaError('REQUEST_TIMED_OUT', detail, { definite: !hasProposedRecords })),
        )
      })
      const pending: PendingCommand = {
        offset,
        hasProposedRecords,
        startedAtMs: this.#clock.monotonicMs(),
        timeoutTimer,
        isSettled: false,
        resolve,
        reject,
      }
      this.#pending.push(pending)
    })
  }

  /** Settles the commands up to this committed offset. If `term` is another leader's, they were overwritten and fail. */
  settleUpTo(offset: MetadataOffset, term: number): void {
    let count = 0
    for (const pending of this.#pending) {
      if (pending.offset > offset) break
      count++
      this.#timeout.recordSince(pending.startedAtMs)
      if (term === this.#term) settleOnce(pending, () => pending.resolve())
      else settleOnce(pending, () => pending.reject(leadershipLostError(pending.hasProposedRecords)))
    }
    this.#pending.splice(0, count)
  }

  failAll(): void {
    const pendings = this.#pending
    this.#pending = []
    for (const pending of pendings) {
      settleOnce(pending, () => pending.reject(leadershipLostError(pending.hasProposedRecords)))
    }
  }
}

function settleOnce(pending: PendingCommand, outcome: () => void): void {
  if (pending.isSettled) return
  pending.isSettled = true
  pending.timeoutTimer.cancel()
  outcome()
}

function leadershipLostError(proposed: boolean): VltavaError {
  const detail = proposed
    ? 'This node stopped being the active controller before the change was committed; it may or may not take effect.'
    : 'This node stopped being the active controller before the answer was confirmed; nothing was changed.'
  return new VltavaError('NOT_CONTROLLER', detail, { definite: !proposed })
}
