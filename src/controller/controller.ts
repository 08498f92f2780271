// The controller of one quorum member. On every member it keeps the committed image. On the leader of the quorum it is active: it
// decides on the speculative image, proposes the records, and answers once they are committed.
import { assert } from '../base/assert.ts'
import type { DueBroker } from '../metadata/broker-liveness.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../metadata/cluster-image.ts'
import { decidePreferredLeaders } from '../metadata/decisions/decide-elect-leader.ts'
import { decideFenceBroker } from '../metadata/decisions/decide-fence-broker.ts'
import { decideFormCluster, type Formation } from '../metadata/decisions/decide-form-cluster.ts'
import type { Decision, DecisionContext } from '../metadata/decisions/decision.ts'
import { applyBatch } from '../metadata/image-apply.ts'
import { metadataBatchSchema } from '../metadata/metadata-records.ts'
import { nodesBelow, type QuorumMember, readableRecords } from '../metadata/readable-records.ts'
import { SpeculativeImage } from '../metadata/speculative-image.ts'
import { VltavaError } from '../model/errors.ts'
import type { IncarnationId, MetadataOffset, NodeId } from '../model/ids.ts'
import { decodeWire, encodeWire } from '../protocol/wire/codec.ts'
import type { Entry, Snapshot, VoterKey } from '../raft/types.ts'
import { BrokerSessions } from './broker-sessions.ts'
import { CommittedLog } from './committed-log.ts'
import {
  COMMAND_TIMEOUT_MS,
  type ControllerEnvironment,
  type ControllerSettings,
} from './controller-environment.ts'
import { LeaderBalancer } from './leader-balancer.ts'
import { decodeSnapshot, voterKeysOf } from './metadata-snapshot.ts'
import { PendingCommands } from './pending-commands.ts'
import type { RaftDriver, StateMachine } from './raft-driver.ts'
import type { RaftPeers } from './raft-peers.ts'
import { refusalOf } from './refusals.ts'
import type { LoadedSnapshot, SnapshotFiles } from './snapshot-files.ts'
import { SnapshotMaker } from './snapshot-maker.ts'

export interface ControllerOptions {
  readonly environment: ControllerEnvironment
  readonly settings: ControllerSettings
  readonly nodeId: NodeId
  readonly incarnationId: IncarnationId
  readonly formation: Formation
  /** The size limit of one batch of records. */
  readonly entryMaxBytes: number
  readonly peers: Pick<RaftPeers, 'isDown' | 'metadataVersionOf'>
  /** The newest snapshot in the data directory; null while the log still begins with the first entry. */
  readonly loaded: LoadedSnapshot | null
  readonly snapshotFiles: SnapshotFiles
}

/** The state that exists only while this node leads the quorum. */
interface ActiveTerm {
  readonly term: number
  readonly speculative: SpeculativeImage
  readonly pending: PendingCommands
  readonly sessions: BrokerSessions
  readonly balancer: LeaderBalancer
}

export type Decide<Response> = (context: DecisionContext) => Decision<Response>

export class Controller implements StateMachine {
  readonly committedLog: CommittedLog
  readonly #options: ControllerOptions
  readonly #driver: () => RaftDriver
  readonly #maker: SnapshotMaker
  readonly #imageListeners = new Set<(image: ClusterImage) => void>()
  #image: ClusterImage = EMPTY_IMAGE
  #active: ActiveTerm | null = null

  /** @param driver returns the driver, which is made after the controller because each needs the other. */
  constructor(options: ControllerOptions, driver: () => RaftDriver) {
    this.#options = options
    this.#driver = driver
    this.committedLog = new CommittedLog(options.environment.clock)
    if (options.loaded !== null) {
      this.#image = options.loaded.image
      this.committedLog.restore(options.loaded.snapshot)
      this.#checkCluster()
    }
    this.#maker = new SnapshotMaker({
      ...options.environment,
      ...options.settings,
      files: options.snapshotFiles,
      onMade: (snapshot) => {
        const lastDropped = driver().compact(snapshot)
        if (lastDropped !== null) this.committedLog.compact(snapshot, lastDropped)
      },
    })
  }

  /** The image of everything that is committed here. */
  get image(): ClusterImage {
    return this.#image
  }

  /** The metadata version that a node must read to get the log. Proposed records count. */
  get metadataVersion(): number {
    return this.#newestImage.metadataVersion
  }

  /** The nodes that cannot read metadata of this version. */
  nodesBelow(version: number): readonly NodeId[] {
    return nodesBelow(this.#newestImage, version, this.#otherMembers())
  }

  /** The address of a controller in the metadata: as a voter, else as a broker. */
  urlOf(nodeId: NodeId): string | null {
    const voter = this.#image.voters.find((candidate) => candidate.nodeId === nodeId)
    return voter?.url ?? this.#image.brokers.get(nodeId)?.url ?? null
  }

  /** The term in which this node is the active controller; null on a standby. */
  get activeTerm(): number | null {
    return this.#active?.term ?? null
  }

  /** The sessions of the brokers with this active controller; null on a standby. */
  get sessions(): BrokerSessions | null {
    return this.#active?.sessions ?? null
  }

  /** Calls back with each committed image. Returns a function that ends this. */
  onImage(listener: (image: ClusterImage) => void): () => void {
    this.#imageListeners.add(listener)
    return () => this.#imageListeners.delete(listener)
  }

  restore(snapshot: Snapshot): void {
    assert(this.#active === null, 'INV-21: the active controller loads a snapshot')
    const { environment } = this.#options
    this.#image = decodeSnapshot(snapshot, environment.cpu)
    if (snapshot.voters !== undefined) assertSameVoters(this.#image, snapshot.voters)
    this.committedLog.restore(snapshot)
    this.#maker.restartInterval()
    environment.log.info('metadata-snapshot-installed', { index: snapshot.index, term: snapshot.term })
    this.#publishImage()
  }

  apply(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const records = entry.data === null ? [] : decodeWire(metadataBatchSchema, entry.data)
      this.#image = applyBatch(this.#image, records, entry.index)
      this.committedLog.append(entry)
      if (entry.voters !== undefined) assertSameVoters(this.#image, entry.voters)
    }
    this.#checkCluster()
    this.#maker.makeIfDue(entries, { image: this.#image, term: entries.at(-1)!.term })
    const active = this.#active
    if (active !== null) {
      for (const { index, term } of entries) active.pending.settleUpTo(index, term)
      active.sessions.follow(this.#image)
    }
    this.#publishImage()
  }

  updateRole(): void {
    const { isLeaderReady, term } = this.#driver()
    if (this.#active !== null && !(isLeaderReady && term === this.#active.term)) this.#stepDown()
    if (this.#active === null && isLeaderReady) this.#activate(term)
  }

  /**
   * Decides at once, on the speculative image, and settles when the outcome is committed. An error of the decision and an
   * answer without records wait as well, because the records that they were decided on could still be lost.
   * @throws VltavaError errors of the decision; NOT_CONTROLLER on a standby, and when leadership is lost (indefinite
   *   once records were proposed); REQUEST_TIMED_OUT; SERVER_BUSY when too many changes are uncommitted; INVALID_REQUEST when
   *   the records do not fit into one batch; UNSUPPORTED_VERSION when a node could not read them.
   */
  async run<Response>(decide: Decide<Response>, timeoutMs = COMMAND_TIMEOUT_MS): Promise<Response> {
    const active = this.#active
    if (active === null) throw this.notController()
    const { speculative, pending } = active
    let outcome: Decision<Response> | VltavaError
    try {
      const context = this.#contextOf(speculative)
      const decision = decide(context)
      outcome = { ...decision, records: readableRecords(decision.records, context.nodesBelow) }
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      outcome = thrown
    }
    const proposed = !(outcome instanceof VltavaError) && outcome.records.length > 0
    if (proposed) this.#propose(active, outcome as Decision<Response>)
    const offset = speculative.image.metadataOffset
    const committed =
      offset <= this.#image.metadataOffset ? null : pending.wait({ offset, proposed, timeoutMs })
    if (proposed) this.#driver().flush()
    if (committed !== null) await committed
    if (outcome instanceof VltavaError) throw outcome
    return outcome.response
  }

  /**
   * Like `run`, for commands that a client must not repeat blindly. An error travels as its code, and NOT_CONTROLLER says
   * that nothing happened. When leadership was lost after the proposal, the outcome is unknown: REQUEST_TIMED_OUT.
   */
  async runOnce<Response>(decide: Decide<Response>, timeoutMs: number): Promise<Response> {
    try {
      return await this.run(decide, timeoutMs)
    } catch (thrown) {
      if (!(thrown instanceof VltavaError) || thrown.code !== 'NOT_CONTROLLER' || thrown.definite)
        throw thrown
      throw new VltavaError('REQUEST_TIMED_OUT', thrown.message, { cause: thrown })
    }
  }

  /** The error for requests to a standby. It names the active controller, if this node knows it. */
  notController(): VltavaError {
    const { nodeId } = this.#options
    const { leader } = this.#driver()
    const where =
      leader === null
        ? 'no node is known to be it'
        : leader === nodeId
          ? 'it is about to become it'
          : `node ${leader} is, as far as known`
    return new VltavaError('NOT_CONTROLLER', `Node ${nodeId} is not the active controller; ${where}.`)
  }

  /** Resolves when no write is in flight. */
  async stop(): Promise<void> {
    if (this.#active !== null) this.#stepDown()
    this.#imageListeners.clear()
    await this.#maker.stop()
  }

  /** The speculative image of the active controller, else the committed one. */
  get #newestImage(): ClusterImage {
    return this.#active?.speculative.image ?? this.#image
  }

  /** The other nodes that get the metadata log as members of the quorum, with a vote or without. */
  #otherMembers(): readonly QuorumMember[] {
    const { nodeId: own, peers } = this.#options
    const { voterSet, followers } = this.#driver()
    const ids = new Set([...voterSet.ids, ...followers.map(({ id }) => id)])
    ids.delete(own)
    return [...ids].map((nodeId) => ({ nodeId, metadataVersion: peers.metadataVersionOf(nodeId) }))
  }

  #publishImage(): void {
    this.#checkCluster()
    this.committedLog.wakeAll()
    for (const listener of [...this.#imageListeners]) listener(this.#image)
    this.#active?.balancer.follow(this.#image)
  }

  #checkCluster(): void {
    const { clusterId } = this.#image
    const expected = this.#options.formation.clusterId
    assert(
      clusterId === null || clusterId === expected,
      `the metadata log is of cluster ${clusterId}, this directory of ${expected}`,
    )
  }

  #contextOf(speculative: SpeculativeImage): DecisionContext {
    const { image, nextOffset } = speculative
    return {
      image,
      nextOffset,
      observerId: this.#options.nodeId,
      wallMs: this.#options.environment.clock.wallMs(),
      nodesBelow: (version) => this.nodesBelow(version),
      replicasMax: this.sessions?.conditions.replicasMax,
    }
  }

  #propose({ speculative, term }: ActiveTerm, { records, voterChange }: Decision<unknown>): void {
    const { entryMaxBytes } = this.#options
    const data = encodeWire(metadataBatchSchema, records)
    if (data.length > entryMaxBytes) {
      throw new VltavaError(
        'INVALID_REQUEST',
        `The change makes a metadata batch of ${data.length} bytes, at most ${entryMaxBytes} are possible. ` +
          'Ask for less at once, for example for fewer partitions.',
      )
    }
    const preview = speculative.preview(records)
    const result = this.#driver().propose(data, voterChange)
    if (result.kind === 'not-leader') throw this.notController()
    if (result.kind !== 'accepted') throw refusalOf(result)
    assertNext({ offset: speculative.nextOffset, term }, result)
    speculative.accept(preview)
  }

  #activate(term: number): void {
    const { environment, settings, nodeId, incarnationId: own, peers, formation } = this.#options
    const { lastIndex } = this.#driver()
    // Only the active controller proposes, so the first entry of its term is still the last.
    assert(
      this.#image.metadataOffset === lastIndex,
      `the log ends at ${lastIndex}, but only ${this.#image.metadataOffset} is applied`,
    )
    const sessions = new BrokerSessions(
      {
        clock: environment.clock,
        settings,
        // This node has no link to itself, but it knows the run of its own broker.
        isLinkDown: ({ brokerId, incarnationId }) =>
          brokerId === nodeId ? incarnationId !== own : peers.isDown(brokerId, incarnationId),
        fence: (due) => this.#fence(due).catch(this.#fail),
      },
      this.#image,
    )
    this.#active = {
      term,
      speculative: new SpeculativeImage(this.#image),
      pending: new PendingCommands(environment.clock, term),
      sessions,
      balancer: this.#newBalancer(sessions),
    }
    environment.log.info('controller-active', { term, metadataOffset: lastIndex })
    if (this.#image.clusterId === null) {
      this.#runInternal('form-cluster', (context) => decideFormCluster(context, formation)).catch(this.#fail)
    }
  }

  #newBalancer({ conditions }: BrokerSessions): LeaderBalancer {
    const { environment, settings } = this.#options
    const decide: Decide<null> = (context) => decidePreferredLeaders(context, conditions)
    const balance = (): void => {
      this.#runInternal('balance-leaders', decide).catch(this.#fail)
    }
    return new LeaderBalancer({ clock: environment.clock, settings, balance }, this.#image)
  }

  #stepDown(): void {
    const { term, pending, sessions, balancer } = this.#active!
    this.#active = null
    sessions.stop()
    balancer.stop()
    this.#options.environment.log.info('controller-standby', { term, leader: this.#driver().leader })
    pending.failAll()
    this.committedLog.wakeAll()
  }

  async #fence(due: DueBroker): Promise<boolean> {
    const { brokerId, brokerEpoch, evidence, detail } = due
    this.#options.environment.log.warn('broker-fenced', { brokerId, brokerEpoch, evidence, detail })
    return await this.#runInternal('fence-broker', (context) => decideFenceBroker(context, due))
  }

  /** Runs a command of the controller itself, without a client. @returns whether it was committed. */
  async #runInternal(what: string, decide: Decide<unknown>): Promise<boolean> {
    try {
      await this.run(decide)
      return true
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      const { code, message } = thrown
      this.#options.environment.log.warn('controller-command-failed', { what, code, reason: message })
      return false
    }
  }

  readonly #fail = (error: unknown): false => {
    this.#options.environment.process.fail('the controller contradicts itself', error)
    return false
  }
}

/** The records and the Raft entry (or the snapshot) both name the voters. They must agree. */
function assertSameVoters(image: ClusterImage, voters: readonly VoterKey[]): void {
  const shown = (keys: readonly VoterKey[]): string =>
    keys.map(({ id, directoryId }) => `${id}@${directoryId}`).join(', ')
  const inImage = shown(voterKeysOf(image) ?? [])
  assert(inImage === shown(voters), `the records make ${inImage} the voters, their entry ${shown(voters)}`)
}

function assertNext(
  expected: { readonly offset: MetadataOffset; readonly term: number },
  accepted: { readonly index: number; readonly term: number },
): void {
  assert(
    accepted.index === expected.offset && accepted.term === expected.term,
    `proposed ${expected.offset} in term ${expected.term}, accepted as ${accepted.index} in term ${accepted.term}`,
  )
}
