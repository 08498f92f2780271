// `cluster.balance`, which evens out the replicas and the preferred leaders among the brokers. It reads the cluster's state, has
// balance-plan.ts plan the *moves* (reassignments of single partitions), and lets a `BalanceRun` carry out the plan. After a failure or an
// abort, it cancels its moves. A replica is *synchronous* unless it is an observer, which never joins the ISR.

import { electLeaders } from '../../../formats/protocol/elections.ts'
import { VltavaError } from '../../../model/errors.ts'
import { type NodeId, partitionName } from '../../../model/ids.ts'
import { REPLICAS_PER_BROKER_MAX } from '../../../model/limits.ts'
import { type Call, CONTROLLER, fetchMetadata } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import type { BrokerView, PartitionView } from '../../cluster/cluster-view.ts'
import { neverAborted } from '../../common/abort.ts'
import {
  integerOption,
  type OptionsInput,
  type ResolvedOptions,
  resolveOptions,
} from '../../common/options.ts'
import { listenerOption, startCall, TIMEOUT_OPTIONS, type TimeoutOptions } from '../admin-call.ts'
import type { BrokerStats } from '../cluster-summary-admin.ts'
import { type StuckPartition, waitingMoves } from '../drain-plan.ts'
import { readCapacity } from '../read-capacity.ts'
import {
  CONCURRENT_MOVES_DEFAULT,
  CONCURRENT_MOVES_MAX,
  followMoves,
  listMoves,
  type MoveRound,
  type OngoingReassignment,
  startMoves,
  THROTTLE_OPTION,
} from '../reassign-calls.ts'
import {
  type BalanceMove,
  type BalancePlan,
  balancePlan,
  copiedReplicas,
  whyPartitionMustStay,
} from './balance-plan.ts'
import { type BalanceBroker, type BalanceInput, originalSynchronous } from './layout.ts'

/** The timeout of each request that cleans up after an abort or a failure, for which the caller is already waiting. */
const CLEAN_UP_TIMEOUT_MS = 5_000

const BALANCE_OPTIONS = {
  /** The most partitions that are copied at the same time, including other reassignments. 1 to 10,000, default 10. */
  movesMax: integerOption({ min: 1, max: CONCURRENT_MOVES_MAX, fallback: CONCURRENT_MOVES_DEFAULT }),
  /** The most bytes per second that each broker sends and receives for the moves; at least 1,024. It ends with them. Default: none. */
  throttleBytesPerSecond: THROTTLE_OPTION,
  /** Called about twice a second or more often, and with the plan before its first move starts. */
  onProgress: listenerOption<BalanceProgress>(),
  /** The timeout of each request, including retries; the call itself has none. 100 to 300,000 ms, default 30,000. */
  timeoutMs: TIMEOUT_OPTIONS.timeoutMs,
  /** Aborts the call. It cancels its moves in progress and then rejects with ABORTED. */
  signal: TIMEOUT_OPTIONS.signal,
} as const

/** The options of `cluster.balance`. */
export type BalanceOptions = OptionsInput<typeof BALANCE_OPTIONS>

/** How far `cluster.balance` is. */
export interface BalanceProgress {
  /** The plan; null while the call waits for earlier reassignments. */
  readonly plan: BalancePlan | null
  /** The planned moves that have ended, also by failing. */
  readonly movesEnded: number
  /** The bytes of those moves. */
  readonly bytesEnded: number
  /** The number of reassignments in progress in the cluster. */
  readonly underWay: number
  /** The reassignments in progress that cannot go on for now, each with what it waits for. */
  readonly waiting: readonly StuckPartition[]
}

/** The result of `cluster.balance`: its plan, and how that went. */
export interface BalanceResult extends BalancePlan {
  /** The planned moves that did not happen. Calling `balance` again plans around their causes. */
  readonly failed: readonly StuckPartition[]
  /** `removed` if the moves had a throttle, which has ended with them, and otherwise `none`. It is never `kept`. */
  readonly throttle: 'none' | 'kept' | 'removed'
}

export async function balanceCluster(client: ClientContext, options: BalanceOptions): Promise<BalanceResult> {
  const method = 'cluster.balance'
  const { timeoutMs, signal, ...runOptions } = resolveOptions(BALANCE_OPTIONS, options, method)
  return await startCall(client, { timeoutMs, signal }, method).run(async (call) => {
    // Plan first, so that a missing permission or broker fails the call before anything has changed.
    const plan = balancePlan(await readBalanceInput(call))
    const run = new BalanceRun(call, runOptions)
    try {
      const result = await run.run(plan)
      const hadThrottle = runOptions.throttleBytesPerSecond !== null && result.moves.length > 0
      return { ...result, throttle: hadThrottle ? 'removed' : 'none' }
    } catch (error) {
      // Report the original error even if the clean-up fails too. The next balance deals with whatever the clean-up left behind.
      await cleanUp(call.renewed(CLEAN_UP_TIMEOUT_MS, neverAborted()), run).catch(() => {})
      throw error
    }
  })
}

/** Cancels the run's moves. */
async function cleanUp(call: Call, run: BalanceRun): Promise<void> {
  const own = (await listMoves(call.renewed())).filter((move) => run.owns(move))
  const cancellations = own.map(({ topic, partition }) => ({ topic, partition, replicas: null }))
  if (own.length > 0) await startMoves(call.renewed(), cancellations)
}

/** A plan leaves this fraction of a disk free, but at most DISK_RESERVE_MAX_BYTES. That is where a broker starts to warn by default. */
const DISK_RESERVE_FRACTION = 0.15
const DISK_RESERVE_MAX_BYTES = 30 * 1024 ** 3
/** A frozen broker must not use up the whole timeout of the call. */
const SURVEY_TIMEOUT_MS = 10_000

/**
 * Reads what the planner needs: the replicas of all partitions, their sizes, and how much each broker can take.
 * @throws VltavaError TOPIC_AUTHORIZATION_FAILED if ACLs hide a topic; the error of an unfenced broker that does not respond
 */
export async function readBalanceInput(call: Call): Promise<BalanceInput> {
  // List the reassignments first. They come from the controller, so the metadata that follows is at least as new as they are.
  const ongoingReassignments = await listMoves(call)
  const { brokers: registered, topics, hidesTopics } = await fetchMetadata(call, null)
  const brokers = registered.filter(({ isStandby }) => !isStandby)
  if (hidesTopics) {
    throw new VltavaError(
      'TOPIC_AUTHORIZATION_FAILED',
      `A balance needs the permission "describe" on all topics, and ACLs hide some (vltava acl add --topic '*').`,
    )
  }
  const { stats, failures, bytesOf, room } = await readCapacity(
    call.within(SURVEY_TIMEOUT_MS),
    brokers,
    ongoingReassignments,
  )
  for (const [id, cause] of failures) {
    const detail = `Broker ${id} did not report its load, so no balance can be planned: ${cause.message}`
    throw new VltavaError(cause.code, detail, { cause })
  }
  return {
    brokers: brokers.map((view) => {
      const broker = toBalanceBroker(view, stats.get(view.brokerId) ?? null)
      const spareBytes = Math.min(broker.spareBytes, room.leftBytes(broker.id))
      return { ...broker, spareBytes, isShortOfSpace: room.shortage(broker.id) > 0 }
    }),
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map((one) => ({ ...one, bytes: bytesOf(name, one.partition) })),
    })),
    ongoingReassignments,
  }
}

/**
 * A `restriction` is the reason why a broker gains no replicas. `sidelined` means that it leaves its work to others because of a bad disk.
 * @param stats null if the broker is fenced
 */
export function toBalanceBroker(
  {
    brokerId: id,
    rack,
    host,
    fenced,
    cordoned,
  }: Pick<BrokerView, 'brokerId' | 'rack' | 'host' | 'fenced' | 'cordoned'>,
  stats: Pick<
    BrokerStats,
    'diskBytes' | 'diskFreeBytes' | 'diskFault' | 'isDiskFull' | 'isRoomScarce' | 'replicasMax'
  > | null,
): BalanceBroker {
  const { diskBytes = null, diskFreeBytes = null, replicasMax = null } = stats ?? {}
  let restriction: BalanceBroker['restriction'] = null
  if (fenced) restriction = 'fenced'
  else if (cordoned) restriction = 'cordoned'
  else if (stats?.diskFault) restriction = 'sidelined'
  else if (stats?.isDiskFull || stats?.isRoomScarce) restriction = 'full'
  return {
    id,
    rack,
    host,
    cordoned,
    restriction,
    replicasMax: Math.min(REPLICAS_PER_BROKER_MAX, replicasMax ?? REPLICAS_PER_BROKER_MAX),
    spareBytes:
      diskBytes === null || diskFreeBytes === null
        ? Number.POSITIVE_INFINITY
        : diskFreeBytes - Math.min(DISK_RESERVE_FRACTION * diskBytes, DISK_RESERVE_MAX_BYTES),
  }
}

/** Limits the topics of one metadata request, and the size of one metadata batch. */
const MOVES_PER_REQUEST_MAX = 500
const CONCURRENT_ELECTIONS = 20
/** How long all moves may wait for a broker that is down before the run gives up. A restart takes less. */
const BLOCKED_MAX_MS = 60_000
/** A broker measures its free space once a second. */
const FREED_SPACE_WAIT_MS = 2_000
const CHANGED_MEANWHILE = 'something else changed or deleted it during the balance'

type BalanceRunOptions = Omit<ResolvedOptions<typeof BALANCE_OPTIONS>, keyof TimeoutOptions>

/**
 * Carries out a balance plan: starts its moves a few at a time, waits for them, and then elects the preferred leaders. It stores nothing:
 * after an interruption, the next run waits for the moves in progress and plans anew.
 */
class BalanceRun {
  /** Its timeout applies to each request. */
  readonly #call: Call
  readonly #options: BalanceRunOptions
  /** The moves that were sent and have not been seen to end, by partition name. */
  readonly #started = new Map<string, BalanceMove>()
  /** By partition name, the latest reason why a move did not start, whether this run or the controller refused it. */
  readonly #failureReasons = new Map<string, string>()
  /** null while the run only waits for the moves that were in progress before it. */
  #plan: BalancePlan | null = null
  /** The moves of the current pass: first those of the plan, and in each later pass the `#refused` ones of the pass before. */
  #queue: readonly BalanceMove[] = []
  /** The moves that the controller has refused in this pass. */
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
        const reason = this.#failureReasons.get(partitionName({ topic, partition })) ?? CHANGED_MEANWHILE
        return { topic, partition, reason }
      })
    return { ...plan, failed }
  }

  /** Repeats `#round`, with pauses, until no move is left. */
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
      if (reason !== null) this.#failureReasons.set(partitionName(move), reason)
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
      this.#failureReasons.set(partitionName(result), result.error.message)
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
