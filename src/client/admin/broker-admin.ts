import { cordonBroker, unregisterBroker } from '../../formats/protocol/cluster-admin.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { partitionName } from '../../model/ids.ts'
import { type Call, CONTROLLER, fetchMetadata, type RetryPolicy, toBroker } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import { requireNonNegativeInteger, requireObject, resolveOptions, showValue } from '../common/options.ts'
import { startCall, type TimeoutOptions } from './admin-call.ts'
import {
  type AlterBrokerConfigsOptions,
  alterConfigsOf,
  brokerResourceName,
  type ConfigDescription,
  fetchConfigs,
} from './config-calls.ts'
import {
  type DrainInput,
  type DrainPlan,
  drainPlan,
  type StuckPartition,
  waitingMoves,
} from './drain-plan.ts'
import { freshestMetadata, type MaybeStale } from './metadata-freshness.ts'
import { readCapacity } from './read-capacity.ts'
import {
  CONCURRENT_MOVES_MAX,
  listMoves,
  movesOff,
  type ReassignmentStarted,
  startMoves,
  THROTTLE_OPTION,
} from './reassign-calls.ts'

const DRAIN_REASSIGNMENTS_DEFAULT = 100
/** A frozen broker must not hold up a drain. The plan does without its limits, and the controller checks every move anyway. */
const SURVEY_TIMEOUT_MS = 2_000

/** The options of `brokers.drain`. */
export interface DrainOptions extends TimeoutOptions {
  /** The broker to move all replicas off. */
  readonly broker: NodeId
  /**
   * Maximum concurrent reassignments off the broker, including those already in progress. 0 to 10,000; 0 only returns the plan.
   * Default 100, because each one copies a whole partition over the network.
   */
  readonly movesMax?: number
  /**
   * Drops the replicas that no other broker can take, which shrinks a cluster below the replication factor of its topics. A
   * partition's last replica is never dropped. Default false.
   */
  readonly allowFewerReplicas?: boolean
  /** The most bytes per second that each broker sends and receives for the moves; at least 1,024. It ends with them. Default: none. */
  readonly throttleBytesPerSecond?: number | null
}

/** The options of `brokers.cordon`, `brokers.uncordon` and `brokers.unregister`. */
export interface BrokerOptions extends TimeoutOptions {
  /** The id of the broker. */
  readonly broker: NodeId
}

/** The result of `brokers.drain`: its plan, and what it started. */
export interface Drained extends DrainPlan {
  /** One result per reassignment that this call started, in the order of the planned `moves`. */
  readonly results: readonly ReassignmentStarted[]
  /** The reassignments off the broker that are in progress but cannot go on for now, each with what it waits for. */
  readonly waiting: readonly StuckPartition[]
}

/** A broker, as `brokers.list` returns it. */
export interface BrokerListing extends MaybeStale {
  /** The node id of the broker. */
  readonly id: NodeId
  /** The address at which clients reach the broker. */
  readonly url: string
  /** Whether the controller has lost contact with the broker. A fenced broker leads no partition and is in no ISR. */
  readonly isFenced: boolean
  /** Whether the broker is unfenced and responded to this client. Set only if stale metadata makes `isFenced` unreliable. */
  readonly isReachable?: boolean
  /** Whether the node is a voter of the controller quorum. */
  readonly isController: boolean
  /** Present only on the active controller. No broker has it while there is none, or if that node is a controller only. */
  readonly isActiveController?: true
  /** The broker's `broker.rack`; null if it has none. */
  readonly rack: string | null
  /** The broker's `broker.host`, which is by default the name of its machine. Absent if it is unknown. */
  readonly host?: string | undefined
  /** A cordoned broker is assigned no new replicas. Also true for a standby, which is assigned none. */
  readonly isCordoned: boolean
  /** Present only on a standby. */
  readonly isStandby?: true
  /** The number of replicas that the broker hosts. The copies on a standby are no replicas. */
  readonly replicas: number
  /** The number of partitions that the broker leads. */
  readonly leaders: number
}

/**
 * Manages brokers: `client.admin.brokers`.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * for (const { id, url, isFenced } of await client.admin.brokers.list()) console.log(id, url, isFenced)
 *
 * const { moves, stuck } = await client.admin.brokers.drain({ broker: 3 })
 * console.log(`${moves.length} replicas are moving, and ${stuck.length} cannot move`)
 * ```
 */
export class BrokerAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /** Lists all registered brokers, sorted by id. The counts exclude topics that ACLs hide from this client. */
  async list(options: TimeoutOptions = {}): Promise<readonly BrokerListing[]> {
    const call = startCall(this.#context, options, 'brokers.list')
    // null asks for all topics. If the response names no active controller, it may be stale, and the brokers are probed for a better one.
    // `controllerId` stays null if none has one, and `reachableBrokers` then lists those that responded.
    const { brokers, topics, controllerId, reachableBrokers } = await freshestMetadata(call, null)
    const partitions = topics.flatMap((topic) => topic.partitions)
    return brokers
      .map(
        ({
          brokerId: id,
          url,
          fenced: isFenced,
          isController,
          rack,
          host,
          cordoned: isCordoned,
          isStandby,
        }) => ({
          ...(controllerId === null && {
            isStale: true as const,
            isReachable: reachableBrokers.includes(id),
          }),
          ...{ id, url, isFenced, isController, rack, isCordoned },
          ...(host !== undefined && { host }),
          replicas: partitions.filter(({ replicas }) => replicas.includes(id)).length,
          leaders: partitions.filter(({ leader }) => leader === id).length,
          ...(isStandby && { isStandby }),
          ...(id === controllerId && { isActiveController: true as const }),
        }),
      )
      .toSorted((a, b) => a.id - b.id)
  }

  /**
   * Starts moving all replicas off a broker, to decommission it. The broker is cordoned first, and stays so until `uncordon`.
   * Each replica goes to a live broker that has room for it, spreads its partition best over racks and hosts, and then has the
   * fewest replicas of its topic and in total. New replicas are synchronous replicas, even if they replace an observer.
   *
   * Returns once the reassignments have started; call it again to start more. The broker is empty when `moves` and `stuck` are
   * empty and `underWay` is 0. Then stop it and call `unregister`. An aborted call may leave the broker cordoned and
   * reassignments running.
   * @throws VltavaError BROKER_ID_NOT_REGISTERED, INVALID_ARGUMENT; TOPIC_AUTHORIZATION_FAILED if ACLs hide a topic;
   * INVALID_REQUEST for a standby
   */
  async drain(options: DrainOptions): Promise<Drained> {
    const {
      broker: drainedBrokerId,
      movesMax = DRAIN_REASSIGNMENTS_DEFAULT,
      allowFewerReplicas = false,
      throttleBytesPerSecond,
      ...rest
    } = requireObject(options, 'brokers.drain')
    requireNonNegativeInteger(drainedBrokerId, 'brokers.drain: the broker')
    if (!Number.isInteger(movesMax) || movesMax < 0 || movesMax > CONCURRENT_MOVES_MAX) {
      const detail = `brokers.drain: movesMax must be a whole number from 0 to ${CONCURRENT_MOVES_MAX}, got ${showValue(movesMax)}.`
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    if (typeof allowFewerReplicas !== 'boolean') {
      const detail = `brokers.drain: allowFewerReplicas must be true or false, got ${showValue(allowFewerReplicas)}.`
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    const { throttleBytesPerSecond: throttle } = resolveOptions(
      { throttleBytesPerSecond: THROTTLE_OPTION },
      { throttleBytesPerSecond },
      'brokers.drain',
    )
    // A call has the timeout and the abort signal that its requests share. If a step fails after a change may have been applied, `run`
    // marks the error as not `definite`.
    return await startCall(this.#context, rest, 'brokers.drain').run(async (call) => {
      if (movesMax > 0)
        await call.send(cordonBroker, { brokerId: drainedBrokerId, cordoned: true }, CONTROLLER)
      const ongoingReassignments = await listMoves(call)
      const { brokers, topics, hidesTopics } = await fetchMetadata(call, null)
      const drained = brokers.find(({ brokerId }) => brokerId === drainedBrokerId)
      if (drained === undefined) throw unknownBrokerError(drainedBrokerId, brokers)
      if (drained.isStandby) {
        const detail = `Node ${drainedBrokerId} is a standby, which has no replicas to move. To take it away, stop it and run "vltava standby remove ${drainedBrokerId}".`
        throw new VltavaError('INVALID_REQUEST', detail)
      }
      // ACLs hide some topics from this client, so the drain plan could wrongly report the broker as empty.
      if (hidesTopics) {
        throw new VltavaError(
          'TOPIC_AUTHORIZATION_FAILED',
          `A drain needs the permission "describe" on all topics, and ACLs hide some (vltava acl add --topic '*').${movesMax > 0 ? ` Broker ${drainedBrokerId} stays cordoned.` : ''}`,
        )
      }
      const plan = await planDrain(call, {
        drainedBrokerId,
        brokers,
        topics,
        ongoingReassignments,
        allowFewerReplicas,
      })
      // `underWay` counts the reassignments off the broker that are in progress already.
      const partitions = plan.moves.slice(0, Math.max(0, movesMax - plan.underWay))
      return { ...plan, results: partitions.length === 0 ? [] : await startMoves(call, partitions, throttle) }
    })
  }

  /**
   * Stops assigning new replicas to a broker, for new partitions or reassignments, until `uncordon`. It keeps its replicas and
   * leaderships, and stays cordoned across restarts.
   * @throws VltavaError BROKER_ID_NOT_REGISTERED, INVALID_ARGUMENT
   */
  async cordon(options: BrokerOptions): Promise<void> {
    await this.#setCordoned('brokers.cordon', options, true)
  }

  /** Undoes `cordon`, including the one set by `drain`. Throws BROKER_ID_NOT_REGISTERED or INVALID_ARGUMENT. */
  async uncordon(options: BrokerOptions): Promise<void> {
    await this.#setCordoned('brokers.uncordon', options, false)
  }

  /**
   * Permanently removes a stopped broker without replicas, and its dynamic configs. If it starts again, it joins as a new broker.
   * It remains a voter of the controller quorum until `quorum.removeVoter`.
   * @throws VltavaError BROKER_ID_NOT_REGISTERED (not `definite` if an attempt of this call may have removed it); INVALID_REQUEST
   * while it runs or hosts replicas; INVALID_ARGUMENT
   */
  async unregister(options: BrokerOptions): Promise<void> {
    const { broker, ...rest } = requireObject(options, 'brokers.unregister')
    requireNonNegativeInteger(broker, 'brokers.unregister: the broker')
    await startCall(this.#context, rest, 'brokers.unregister').run(
      (call) => call.send(unregisterBroker, { brokerId: broker }, CONTROLLER),
      // This is how the cluster refuses a retry if an earlier, unanswered attempt has removed the broker. The error then says so.
      'BROKER_ID_NOT_REGISTERED',
    )
  }

  /**
   * Atomically changes dynamic configs of one broker, or the cluster-wide defaults, without a restart. Waits up to 5 s until
   * every reachable broker has applied the change.
   * @throws VltavaError INVALID_CONFIG (also for a config that needs a restart), INVALID_REQUEST (unknown broker),
   * INVALID_ARGUMENT
   */
  async alterConfigs(options: AlterBrokerConfigsOptions): Promise<void> {
    const method = 'brokers.alterConfigs'
    const { broker, ...change } = requireObject(options, method)
    await alterConfigsOf(this.#context, method, 'broker', brokerResourceName(method, broker), change)
  }

  /**
   * Lists all configs of a broker, sorted by name, as reported by that broker once it has started. With null, lists the
   * cluster-wide dynamic configs.
   * @throws VltavaError BROKER_ID_NOT_REGISTERED, INVALID_ARGUMENT, CONNECTION_FAILED if the broker is unreachable
   */
  async describeConfigs(
    broker: NodeId | null,
    options: TimeoutOptions = {},
  ): Promise<readonly ConfigDescription[]> {
    const name = brokerResourceName('brokers.describeConfigs', broker)
    const call = startCall(this.#context, options, 'brokers.describeConfigs')
    const body = { resource: 'broker', name } as const
    if (broker === null) return fetchConfigs(call, body)
    const { brokers } = await fetchMetadata(call, [])
    const found = brokers.find(({ brokerId }) => brokerId === broker)
    if (found === undefined) throw unknownBrokerError(broker, brokers)
    // Other brokers list a starting broker as alive before it has caught up with the metadata.
    const retryPolicy: RetryPolicy = { mayRetry: ({ code }) => code === 'BROKER_FENCED' }
    return fetchConfigs(call, body, { ...toBroker(found), retryPolicy })
  }

  async #setCordoned(method: string, options: BrokerOptions, cordoned: boolean): Promise<void> {
    const { broker, ...rest } = requireObject(options, method)
    requireNonNegativeInteger(broker, `${method}: the broker`)
    await startCall(this.#context, rest, method).run((call) =>
      call.send(cordonBroker, { brokerId: broker, cordoned }, CONTROLLER),
    )
  }
}

/** Asks the brokers for their sizes and limits only if something is left to place. */
async function planDrain(
  call: Call,
  input: DrainInput & { readonly brokers: readonly BrokerView[] },
): Promise<Omit<Drained, 'results'>> {
  const { drainedBrokerId, brokers, ongoingReassignments } = input
  let plan = drainPlan(input)
  if (plan.moves.length > 0) {
    const surveys = call.within(Math.min(SURVEY_TIMEOUT_MS, call.remainingMs / 2))
    // `room` is the free disk space that new replicas may take, and `bytesOf` gives the size of a partition.
    const { stats, room, bytesOf } = await readCapacity(surveys, brokers, ongoingReassignments)
    const replicasMax = new Map(
      [...stats].map(([id, one]) => [id, one.replicasMax ?? Number.POSITIVE_INFINITY]),
    )
    plan = drainPlan({ ...input, replicasMax, room, bytesOf })
  }
  const stuck = new Set(plan.stuck.map(partitionName))
  const own = ongoingReassignments.filter(
    (move) => movesOff(drainedBrokerId, move) && !stuck.has(partitionName(move)),
  )
  return { ...plan, waiting: waitingMoves(own) }
}

function unknownBrokerError(broker: NodeId, brokers: readonly { readonly brokerId: NodeId }[]): VltavaError {
  const ids = brokers.map(({ brokerId }) => brokerId)
  const known = ids.toSorted((a, b) => a - b).join(', ')
  return new VltavaError(
    'BROKER_ID_NOT_REGISTERED',
    `Broker ${broker} is not known. Known brokers: [${known}].`,
  )
}
