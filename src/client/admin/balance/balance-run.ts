// Carries out a balance plan: starts its moves (partition reassignments) a few at a time, waits for them, and then elects the preferred
// leaders. It stores nothing: after an interruption, the next run waits for the moves in progress and plans anew.

import { electLeaders } from '../../../formats/protocol/elect-leaders.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import { type Call, CONTROLLER, fetchMetadata } from '../../cluster/call.ts'
import type { PartitionView } from '../../cluster/cluster-view.ts'
import { type StuckPartition, waitingMoves } from '../drain-plan.ts'
import { followMoves, type MoveRound } from '../follow-moves.ts'
import { listMoves, type OngoingReassignment, partitionName, startMoves } from '../reassign-calls.ts'
import { balancePlan, copiedReplicas, whyPartitionMustStay } from './balance-plan.ts'
import type { BalanceMove, BalancePlan, BalanceProgress } from './balance-types.ts'
import { originalSynchronous } from './layout.ts'
import { readBalanceInput } from './read-balance-input.ts'

/** Limits the topics of one metadata request, and the size of one metadata batch. */
const MOVES_PER_REQUEST_MAX = 500
const CONCURRENT_ELECTIONS = 20
/** How long all moves may wait for a broker that is down before the run gives up. A restart takes less. */
const BLOCKED_MAX_MS = 60_000
/** A broker measures its free space once a second. */
const FREED_SPACE_WAIT_MS = 2_000
const CHANGED_MEANWHILE = 'something else changed or deleted it during the balance'

export interface BalanceRunOptions {
  readonly movesMax: number
  readonly throttleBytesPerSecond: number | null
  readonly onProgress: ((progress: BalanceProgress) => void) | null
}

export class BalanceRun {
  /** Its timeout applies to each request. */
  readonly #call: Call
  readonly #options: BalanceRunOptions
  /** The moves that were sent and have not been seen to end, by partition name. */
  readonly #started = new Map<string, BalanceMove>()
  readonly #refusals = new Map<string, string>()
  /** null while the run only waits for the moves that were in progress before it. */
  #plan: BalancePlan | null = null
  /** The moves to start: those of the plan, and after them again the ones that the controller has refused. */
  #queue: readonly BalanceMove[] = []
  #refused: BalanceMove[] = []
  #nextMove = 0
  /** The bytes of the plan's moves that are no longer queued. */
  #bytesTaken = 0
  #blockedSinceMs: number | null = null

  constructor(call: Call, options: BalanceRunOptions) {
    this.#call = call
    this.#options = options
  }

  /** Whether this run started that reassignment. */
  owns(move: OngoingReassignment): boolean {
    return isSame(this.#started.get(partitionName(move))?.replicas ?? [], move.target)
  }

  /**
   * If moves are already in progress, this waits for them and plans again. It resolves to the plan that it has carried out, with the moves
   * that failed.
   * @param first the plan for the cluster as it is now
   */
  async run(first: BalancePlan): Promise<BalancePlan & { readonly failed: readonly StuckPartition[] }> {
    let plan = first
    if (plan.underWay > 0) {
      await this.#follow()
      plan = balancePlan(await readBalanceInput(this.#call.renewed()))
    }
    this.#plan = plan
    // A move may need the disk space that another one frees, so the refused ones are tried again for as long as some succeed.
    for (let queue = plan.moves; ; queue = this.#refused.splice(0)) {
      this.#queue = queue
      this.#nextMove = 0
      await this.#follow()
      if (this.#refused.length === 0 || this.#refused.length === queue.length) break
      for (const { bytes } of this.#refused) this.#bytesTaken -= bytes
      await this.#call.pause(FREED_SPACE_WAIT_MS)
    }
    const partitions = await this.#readPartitions(null)
    await this.#electPreferredLeaders(plan, partitions)
    const failed = plan.moves
      .filter((move) => !isSame(partitions.get(partitionName(move))?.replicas ?? [], move.replicas))
      .map(({ topic, partition }) => {
        const reason = this.#refusals.get(partitionName({ topic, partition })) ?? CHANGED_MEANWHILE
        return { topic, partition, reason }
      })
    return { ...plan, failed }
  }

  #follow(): Promise<null> {
    return followMoves(
      () => this.#round(),
      (ms) => this.#call.pause(ms),
    )
  }

  /**
   * One poll: reports the progress, and starts as many moves as `movesMax` allows. Returns how many are left, or an `outcome` when none is.
   */
  async #round(): Promise<MoveRound<null>> {
    const plan = this.#plan
    const ongoing = await listMoves(this.#call.renewed())
    const names = new Set(ongoing.map(partitionName))
    for (const name of this.#started.keys()) if (!names.has(name)) this.#started.delete(name)
    const ownLeft = this.#queue.length - this.#nextMove + this.#started.size
    this.#options.onProgress?.({
      plan,
      movesEnded: (plan?.moves.length ?? 0) - ownLeft,
      bytesEnded: [...this.#started.values()].reduce((sum, { bytes }) => sum - bytes, this.#bytesTaken),
      underWay: ongoing.length,
      waiting: waitingMoves(ongoing),
    })
    const left = plan === null ? ongoing.length : ownLeft
    if (left === 0) return { outcome: null }
    const batch = this.#takeMoves(this.#options.movesMax - ongoing.length)
    if (batch.length > 0) await this.#start(batch)
    else await this.#throwIfBlocked(ongoing)
    return { left }
  }

  /**
   * Takes the next moves of the plan. A move that copies replicas needs one of the free slots. One that only changes the preferred leader
   * ends at once, and needs none.
   */
  #takeMoves(freeSlots: number): readonly BalanceMove[] {
    const batch: BalanceMove[] = []
    let slots = freeSlots
    while (batch.length < MOVES_PER_REQUEST_MAX) {
      const move = this.#queue[this.#nextMove]
      if (move === undefined || (copiedReplicas(move) > 0 && slots-- <= 0)) break
      batch.push(move)
      this.#nextMove++
      this.#bytesTaken += move.bytes
    }
    return batch
  }

  /** Starts the moves whose partitions are still as planned. The plan may be hours old, and must not undo an operator's later change. */
  async #start(batch: readonly BalanceMove[]): Promise<void> {
    this.#blockedSinceMs = null
    const partitions = await this.#readPartitions([...new Set(batch.map(({ topic }) => topic))])
    const valid = batch.filter((move) => {
      const now = partitions.get(partitionName(move))
      const isAsPlanned =
        now !== undefined &&
        isSame(now.replicas, move.from) &&
        now.observers.every((id) => move.replicas.includes(id))
      const reason = isAsPlanned ? whyPartitionMustStay(now) : CHANGED_MEANWHILE
      if (reason !== null) this.#refusals.set(partitionName(move), reason)
      return reason === null
    })
    if (valid.length === 0) return
    // Record the moves before sending them, because an aborted request may still take effect.
    for (const move of valid) this.#started.set(partitionName(move), move)
    const wanted = valid.map(({ topic, partition, replicas }) => ({ topic, partition, replicas }))
    for (const result of await startMoves(
      this.#call.renewed(),
      wanted,
      this.#options.throttleBytesPerSecond,
    )) {
      if (result.error === null) continue
      this.#refused.push(this.#started.get(partitionName(result))!)
      this.#started.delete(partitionName(result))
      this.#refusals.set(partitionName(result), result.error.message)
    }
  }

  /**
   * Throws once every awaited move has been blocked for BLOCKED_MAX_MS. A move is blocked if its partition has no leader, or a synchronous
   * replica of its target is fenced. The run awaits its own moves, or all moves in progress while it has none of its own.
   */
  async #throwIfBlocked(ongoing: readonly OngoingReassignment[]): Promise<void> {
    const { environment } = this.#call.context
    const { brokers } = await fetchMetadata(this.#call.renewed(), [])
    const fenced = new Set(
      brokers.filter((broker) => broker.fenced && !broker.isStandby).map(({ brokerId }) => brokerId),
    )
    const awaited =
      this.#plan === null || this.#started.size === 0 ? ongoing : ongoing.filter((move) => this.owns(move))
    const isBlocked = ({ leader, target, observers }: OngoingReassignment): boolean =>
      leader === null || originalSynchronous({ replicas: target, observers }).some((id) => fenced.has(id))
    const nowMs = environment.clock.monotonicMs()
    this.#blockedSinceMs =
      awaited[0] !== undefined && awaited.every(isBlocked) ? (this.#blockedSinceMs ?? nowMs) : null
    if (this.#blockedSinceMs === null || nowMs - this.#blockedSinceMs < BLOCKED_MAX_MS) return
    throw new VltavaError(
      'REASSIGNMENT_IN_PROGRESS',
      `The move of ${partitionName(awaited[0]!)} has waited ${BLOCKED_MAX_MS / 1_000} s for brokers that are down: [${[...fenced].join(', ')}]. ` +
        'Start them, or cancel the moves that "vltava partition reassign --list" still shows. Then balance again.',
    )
  }

  async #readPartitions(
    names: readonly string[] | null,
  ): Promise<ReadonlyMap<string, PartitionView & { readonly topic: string }>> {
    const { topics } = await fetchMetadata(this.#call.renewed(), names)
    const all = topics.flatMap(({ name, partitions }) => partitions.map((one) => ({ ...one, topic: name })))
    return new Map(all.map((one) => [partitionName(one), one]))
  }

  /**
   * Elects the preferred leader wherever it is in sync and may lead. That covers all partitions, because an interrupted run may have
   * changed preferred leaders too. A refused election changes nothing.
   */
  async #electPreferredLeaders(
    { brokers }: BalancePlan,
    partitions: ReadonlyMap<string, PartitionView & { readonly topic: string }>,
  ): Promise<void> {
    const mayLead = new Set(brokers.filter(({ restriction }) => restriction === null).map(({ id }) => id))
    const byTopic = new Map<string, number[]>()
    for (const view of partitions.values()) {
      const preferred = originalSynchronous(view)[0]!
      if (view.leader === preferred || !mayLead.has(preferred) || !view.isr.includes(preferred)) continue
      if (!byTopic.has(view.topic)) byTopic.set(view.topic, [])
      byTopic.get(view.topic)!.push(view.partition)
    }
    const queue = byTopic.entries()
    const work = async (): Promise<void> => {
      for (const [topic, indexes] of queue) {
        const request = { topic, partitions: indexes, election: 'preferred', replica: null } as const
        await this.#call
          .renewed()
          .send(electLeaders, request, CONTROLLER)
          .catch((error: unknown) => {
            if (!(error instanceof VltavaError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION')) throw error
          })
      }
    }
    await Promise.all(Array.from({ length: CONCURRENT_ELECTIONS }, work))
  }
}

function isSame(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((id, i) => id === b[i])
}
