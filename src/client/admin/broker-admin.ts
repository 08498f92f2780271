// The admin calls about brokers.
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { cordonBroker, unregisterBroker } from '../../protocol/broker-removal.ts'
import { alterConfigs, describeConfigs } from '../../protocol/configs.ts'
import { alterPartitionReassignments, listPartitionReassignments } from '../../protocol/reassign.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { objectGiven, requireNatural, showValue } from '../common/options.ts'
import { resolveTimeoutMs, type TimeoutOptions } from './admin-options.ts'
import {
  type AlterBrokerConfigsOptions,
  brokerNameOf,
  type ConfigDescription,
  describeConfigsOf,
  resolveAlterBrokerConfigs,
} from './config-calls.ts'
import { askController, changeOnce, whenVisible } from './controller-requests.ts'
import { type DrainPlan, drainPlan } from './drain-plan.ts'
import { freshestMetadata, type MaybeStale } from './metadata-freshness.ts'
import { type ReassignmentStarted, startedOf } from './reassign-calls.ts'

const MOVES_DEFAULT = 100
/** The most that a request can hold. */
const MOVES_MAX = 10_000

export interface DrainOptions extends TimeoutOptions {
  /** The broker that is to lose all its replicas. */
  readonly broker: NodeId
  /**
   * How many replicas may move away from it at once, including moves that have begun earlier. 0 to 10,000; 0 only returns the
   * plan. Default 100, because each move copies a whole partition over the network.
   */
  readonly movesMax?: number
}

export interface BrokerOptions extends TimeoutOptions {
  /** The id of the broker. */
  readonly broker: NodeId
}

export interface Drained extends DrainPlan {
  /** The results of the moves that this call has requested: the first ones of the plan. */
  readonly results: readonly ReassignmentStarted[]
}

export interface BrokerListing extends MaybeStale {
  readonly id: NodeId
  readonly url: string
  /** Whether the controller does not hear from it: then it leads no partition and is in no ISR. */
  readonly isFenced: boolean
  /** Present only with `isStale`, when `isFenced: false` says nothing: whether it is unfenced and answered this client. */
  readonly isReachable?: boolean
  readonly isController: boolean
  /** Its setting broker.rack; null without one. */
  readonly rack: string | null
  /** Whether an operator keeps new replicas from it. */
  readonly isCordoned: boolean
  /** How many replicas it hosts. */
  readonly replicas: number
  /** How many partitions it leads. */
  readonly leaders: number
}

/** Calls about brokers. Made by the client: `client.admin.brokers`. */
export class BrokerAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /** All registered brokers, by id, with how many replicas each one hosts. Topics that rules hide do not count. */
  async list(options: TimeoutOptions = {}): Promise<readonly BrokerListing[]> {
    const { calls } = this.#context
    const deadlineMs = calls.deadlineMs(resolveTimeoutMs(options, 'brokers.list'))
    const { brokers, topics, controllerId, reachableBrokers } = await freshestMetadata(
      this.#context,
      null,
      deadlineMs,
    )
    const partitions = topics.flatMap((topic) => topic.partitions)
    return brokers
      .map(({ brokerId: id, url, fenced: isFenced, isController, rack, cordoned: isCordoned }) => ({
        ...(controllerId === null && { isStale: true as const, isReachable: reachableBrokers.includes(id) }),
        ...{ id, url, isFenced, isController, rack, isCordoned },
        replicas: partitions.filter(({ replicas }) => replicas.includes(id)).length,
        leaders: partitions.filter(({ leader }) => leader === id).length,
      }))
      .toSorted((a, b) => a.id - b.id)
  }

  /**
   * Starts to move all replicas of a broker to other brokers, so that it can be removed for good. Each replica goes to
   * the broker with the fewest; where all brokers have racks, only to brokers that keep the partition in the most
   * racks. New replicas are voters, also in place of an observer. The broker is cordoned first, and stays so until
   * `uncordon`. The call returns once the moves have begun; call it again to start the next ones. The broker is empty
   * when the plan has no moves, none in progress and no stuck partition. Then stop it, and `unregister` removes it from
   * the cluster.
   * @throws VltavaError BROKER_ID_NOT_REGISTERED, INVALID_ARGUMENT; TOPIC_AUTHORIZATION_FAILED if rules hide a topic
   */
  async drain(options: DrainOptions): Promise<Drained> {
    const { broker, movesMax = MOVES_DEFAULT, ...rest } = objectGiven(options, 'brokers.drain')
    requireNatural(broker, 'brokers.drain: the broker')
    if (!Number.isInteger(movesMax) || movesMax < 0 || movesMax > MOVES_MAX) {
      const detail = `brokers.drain: movesMax must be a whole number from 0 to ${MOVES_MAX}, got ${showValue(movesMax)}.`
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    const { calls } = this.#context
    const deadlineMs = calls.deadlineMs(resolveTimeoutMs(rest, 'brokers.drain'))
    if (movesMax > 0) await this.#setCordoned({ brokerId: broker, cordoned: true }, deadlineMs)
    const { partitions: ongoing } = await askController(calls, {
      api: listPartitionReassignments,
      request: {},
      deadlineMs,
    })
    const { brokers, topics, hidesTopics } = await calls.metadata(null, deadlineMs)
    if (!brokers.some(({ brokerId }) => brokerId === broker)) throw unknownBroker(broker, brokers)
    // A plan without the hidden topics would call a broker empty that still hosts them.
    if (hidesTopics) {
      throw new VltavaError(
        'TOPIC_AUTHORIZATION_FAILED',
        `A drain needs the right "describe" on all topics, and rules hide some (vltava acl add --topic '*').${movesMax > 0 ? ` Broker ${broker} stays cordoned.` : ''}`,
      )
    }
    const plan = drainPlan({ broker, brokers, topics, ongoing })
    const partitions = plan.moves.slice(0, Math.max(0, movesMax - plan.underWay))
    if (partitions.length === 0) return { ...plan, results: [] }
    const request = { partitions }
    const answer = await askController(calls, { api: alterPartitionReassignments, request, deadlineMs })
    return { ...plan, results: startedOf(answer) }
  }

  /**
   * Gives a broker no new replicas, neither of new partitions nor by moves, until `uncordon`. It keeps the replicas that it has,
   * and the partitions that it leads. A restart of the broker does not end this.
   * @throws VltavaError BROKER_ID_NOT_REGISTERED, INVALID_ARGUMENT
   */
  async cordon(options: BrokerOptions): Promise<void> {
    await this.#cordon('brokers.cordon', options, true)
  }

  /**
   * Undoes `cordon`, also that of a `drain`.
   * @throws VltavaError BROKER_ID_NOT_REGISTERED, INVALID_ARGUMENT
   */
  async uncordon(options: BrokerOptions): Promise<void> {
    await this.#cordon('brokers.uncordon', options, false)
  }

  /**
   * Removes a broker that has stopped and hosts no replicas from the cluster for good, with the settings that were
   * changed for it. If it starts again, it joins as a new broker. It keeps its vote in the controller quorum until
   * `quorum.removeVoter`.
   * @throws VltavaError BROKER_ID_NOT_REGISTERED (not `definite` if an attempt of this call may have removed it); INVALID_REQUEST
   *   while it runs or hosts replicas; INVALID_ARGUMENT
   */
  async unregister(options: BrokerOptions): Promise<void> {
    const { broker, ...rest } = objectGiven(options, 'brokers.unregister')
    requireNatural(broker, 'brokers.unregister: the broker')
    const { calls } = this.#context
    await changeOnce(calls, {
      api: unregisterBroker,
      request: { brokerId: broker },
      deadlineMs: calls.deadlineMs(resolveTimeoutMs(rest, 'brokers.unregister')),
      doneBefore: 'BROKER_ID_NOT_REGISTERED',
    })
  }

  /**
   * Changes settings of a broker, or of all brokers without a value of their own, while they run. It changes all named settings
   * or, when it throws, none. Waits, up to 5 s, until every broker that answers has applied the change.
   * @throws VltavaError INVALID_CONFIG also for a setting that needs a restart, INVALID_REQUEST for a broker that is not known,
   *   INVALID_ARGUMENT
   */
  async alterConfigs(options: AlterBrokerConfigsOptions): Promise<void> {
    const { timeoutMs, ...request } = resolveAlterBrokerConfigs(options)
    const { calls } = this.#context
    const deadlineMs = calls.deadlineMs(timeoutMs)
    const { metadataOffset } = await askController(calls, { api: alterConfigs, request, deadlineMs })
    if (!request.validateOnly) await whenVisible(this.#context, { metadataOffset, deadlineMs })
  }

  /**
   * Every setting of a broker, sorted by name; the broker itself answers, once it has started. With null: the settings
   * that can be changed for all brokers at once.
   * @throws VltavaError BROKER_ID_NOT_REGISTERED, INVALID_ARGUMENT, CONNECTION_FAILED when the broker cannot be reached
   */
  async describeConfigs(
    broker: NodeId | null,
    options: TimeoutOptions = {},
  ): Promise<readonly ConfigDescription[]> {
    const name = brokerNameOf('brokers.describeConfigs', broker)
    const { calls, connections } = this.#context
    const timeoutMs = resolveTimeoutMs(options, 'brokers.describeConfigs')
    const deadlineMs = calls.deadlineMs(timeoutMs)
    const body = { resource: 'broker', name } as const
    if (broker === null) return describeConfigsOf(calls, body, deadlineMs)
    const { brokers } = await calls.metadata([], deadlineMs)
    const found = brokers.find(({ brokerId }) => brokerId === broker)
    if (found === undefined) throw unknownBroker(broker, brokers)
    return calls.whenStarted(deadlineMs, async (leftMs) => {
      const connection = await connections.dial(found)
      const answer = (await connection.request(describeConfigs, body, { timeoutMs: leftMs })).body
      calls.view.requireCurrent(answer)
      return answer.configs
    })
  }

  async #cordon(call: string, options: BrokerOptions, cordoned: boolean): Promise<void> {
    const { broker, ...rest } = objectGiven(options, call)
    requireNatural(broker, `${call}: the broker`)
    const deadlineMs = this.#context.calls.deadlineMs(resolveTimeoutMs(rest, call))
    await this.#setCordoned({ brokerId: broker, cordoned }, deadlineMs)
  }

  async #setCordoned(
    request: { readonly brokerId: NodeId; readonly cordoned: boolean },
    deadlineMs: number,
  ): Promise<void> {
    await askController(this.#context.calls, { api: cordonBroker, request, deadlineMs })
  }
}

function unknownBroker(broker: NodeId, brokers: readonly { readonly brokerId: NodeId }[]): VltavaError {
  const ids = brokers.map(({ brokerId }) => brokerId)
  const known = ids.toSorted((a, b) => a - b).join(', ')
  return new VltavaError(
    'BROKER_ID_NOT_REGISTERED',
    `Broker ${broker} is not known. Known brokers: [${known}].`,
  )
}
