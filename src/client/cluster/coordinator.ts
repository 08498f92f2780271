// Finds the coordinator of one group or transactional id, and sends requests to it.
// A `Call` is one call of the application, with its deadline and retries. It asks a `Route`, such as this class, which broker gets each
// attempt. `commitTimes` lengthens the timeout of an attempt (`grownMs`) while coordinators have recently been slow.

import { InterruptibleSleep } from '../../base/async/waiting.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { findCoordinator } from '../../formats/protocol/groups.ts'
import { findTransactionCoordinator } from '../../formats/protocol/transactions.ts'
import type { Connection } from '../../io/net/connection.ts'
import { isSlowNetworkTimeout } from '../../io/net/request-table.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { BrokerRequest } from './any-broker.ts'
import { Call, dial, fetchMetadata, type RetryPolicy, type Route } from './call.ts'
import type { ClientContext } from './client-context.ts'
import type { MetadataChange } from './cluster-view.ts'
import { retryDelayMs } from './retry.ts'

/** Timeout per attempt before the coordinator is rediscovered. It grows while responses are slow. */
export const COORDINATOR_TIMEOUT_MS = 5_000

/** The backoff stops growing at this attempt (200 ms by default), because a coordinator soon removes a disconnected member. */
const BACKOFF_GROWTH_STEPS_MAX = 3

type CoordinatorInfo = ResponseOf<typeof findTransactionCoordinator>

interface CoordinatorOptions {
  /** Whether to create a missing internal topic, instead of failing with GROUP_ID_NOT_FOUND or TRANSACTIONAL_ID_NOT_FOUND. */
  readonly create: boolean
  /** Default `'group'`. */
  readonly type?: 'group' | 'transaction'
}

export class Coordinator implements Route {
  readonly retryPolicy: RetryPolicy
  readonly #context: ClientContext
  readonly #key: string
  readonly #options: CoordinatorOptions
  readonly #backoffSleeper: InterruptibleSleep
  readonly #inFlightRejectCallbacks = new Set<(error: VltavaError) => void>()
  #currentCoordinator: CoordinatorInfo | null = null
  /** Set after a failure. The old coordinator stays known meanwhile, so that `#adoptIfNewer` can compare epochs with it. */
  #needsLookup = false
  /** Has the broker that last failed as coordinator, which the lookup asks last. */
  #failedBrokers: ReadonlySet<NodeId> = new Set()

  /** @param key the group id or transactional id */
  constructor(context: ClientContext, key: string, options: CoordinatorOptions) {
    this.#context = context
    this.#key = key
    this.#options = options
    this.#backoffSleeper = new InterruptibleSleep(context.environment.clock)
    this.retryPolicy = { backoffStepsMax: BACKOFF_GROWTH_STEPS_MAX, backoffSleeper: this.#backoffSleeper }
  }

  get brokerId(): NodeId | null {
    return this.#currentCoordinator?.brokerId ?? null
  }

  /** For a transactional id: the leaders of the coordinators' partitions, as of its lookup. Empty if they are unknown. */
  get partitionLeaders(): readonly (NodeId | null)[] {
    return this.#currentCoordinator?.leaders ?? []
  }

  /**
   * One attempt of a `Call`. It resolves to the error if the attempt fails, so that the call can decide about a retry. Other routes pass
   * `use` a `target`, and this one has none.
   */
  async attempt<T>(
    call: Call,
    use: (connection: Connection, timeoutMs: number, target: null) => Promise<T>,
  ): Promise<T | VltavaError> {
    if (call.view.clusterId === null) await fetchMetadata(call, [])
    const timeoutMs = Math.min(COORDINATOR_TIMEOUT_MS, call.remainingMs)
    return this.sendOnce(
      (connection, grownMs) => use(connection, Math.min(grownMs, call.remainingMs), null),
      timeoutMs,
      call,
    ).catch(toVltavaError)
  }

  /**
   * Makes one attempt, and first looks the coordinator up if needed. A member's heartbeats and commits call it from their own retry loops.
   */
  async sendOnce<T>(
    request: BrokerRequest<T>,
    timeoutMs: number = COORDINATOR_TIMEOUT_MS,
    call: Call = new Call(this.#context),
  ): Promise<T> {
    // `renewed` makes a part of the call whose timeout starts now, so the lookup and the dial each get the whole of `timeoutMs`.
    const found =
      this.#currentCoordinator === null || this.#needsLookup
        ? await this.#findCoordinator(call.renewed(timeoutMs))
        : this.#currentCoordinator
    try {
      return await new Promise<T>((resolve, reject) => {
        this.#inFlightRejectCallbacks.add(reject)
        this.#dial(call.renewed(timeoutMs), found.brokerId)
          .then((connection) =>
            this.#context.commitTimes.attempt(timeoutMs, (grownMs) => request(connection, grownMs)),
          )
          .finally(() => this.#inFlightRejectCallbacks.delete(reject))
          .then(resolve, reject)
      })
    } catch (thrown) {
      const error = toVltavaError(thrown)
      // After a lost connection, reconnect to the same broker first; that fails quickly if it is dead.
      // A slow-network timeout is one during which data was still flowing, so it is not the broker's fault.
      const staysCoordinator =
        error.code === 'CONNECTION_LOST' ||
        error.code === 'COORDINATOR_LOAD_IN_PROGRESS' ||
        error.code === 'CONCURRENT_TRANSACTIONS' ||
        error.code === 'UNSTABLE_OFFSET_COMMIT' ||
        isSlowNetworkTimeout(error)
      if (error.retriable && !staysCoordinator && this.#currentCoordinator === found) {
        this.#needsLookup = true
        this.#failedBrokers = new Set([found.brokerId])
      }
      throw error
    }
  }

  /** Sleeps for the backoff that follows `failures` consecutive failures. Resolves early if a new coordinator becomes known. */
  backOff(failures: number): Promise<void> {
    const { settings, environment } = this.#context
    const attempt = Math.min(failures, BACKOFF_GROWTH_STEPS_MAX)
    return this.#backoffSleeper.sleep(Math.max(1, retryDelayMs(attempt, settings, environment.random)))
  }

  /** Takes a broker's notification of new partition leaders. Returns whether it announces a new coordinator. */
  applyMetadataChange(change: MetadataChange): boolean {
    const found = this.#currentCoordinator
    if (found === null) return false
    const update = change.partitions.find(
      (one) => one.topicId === found.topicId && one.partition === found.partition,
    )
    if (update === undefined || update.leader === null || update.leaderEpoch <= found.leaderEpoch)
      return false
    this.#adoptIfNewer({ ...found, brokerId: update.leader, leaderEpoch: update.leaderEpoch })
    return true
  }

  close(): void {
    this.#backoffSleeper.stop()
  }

  get #subject(): string {
    return `${this.#options.type === 'transaction' ? 'transactional id' : 'group'} "${this.#key}"`
  }

  async #findCoordinator(call: Call): Promise<CoordinatorInfo> {
    const { anyBroker } = this.#context
    const { create, type } = this.#options
    const { body: response } = await anyBroker.send({
      request: (connection, remainingMs) =>
        type === 'transaction'
          ? connection.request(
              findTransactionCoordinator,
              { transactionalId: this.#key, create },
              { timeoutMs: remainingMs },
            )
          : connection.request(findCoordinator, { groupId: this.#key, create }, { timeoutMs: remainingMs }),
      attemptTimeoutMs: call.remainingMs,
      deadlineMs: call.deadlineMs,
      tryLast: this.#failedBrokers,
      abort: call.abort,
    })
    return this.#adoptIfNewer(response)
  }

  /** Keeps the coordinator with the highest epoch, and fails the attempts in flight to the old one, which may be unresponsive. */
  #adoptIfNewer(found: CoordinatorInfo): CoordinatorInfo {
    const known = this.#currentCoordinator
    this.#needsLookup = false
    // A coordinator is the leader of one partition of an internal topic, so that partition's leader epoch says which one is newer.
    if (known?.topicId === found.topicId && known.leaderEpoch >= found.leaderEpoch) return known
    this.#currentCoordinator = found
    const detail = `Broker ${found.brokerId} has taken over ${this.#subject}.`
    for (const reject of this.#inFlightRejectCallbacks) reject(new VltavaError('NOT_COORDINATOR', detail))
    this.#backoffSleeper.wake()
    return found
  }

  async #dial(call: Call, brokerId: NodeId): Promise<Connection> {
    const { connections, metadata } = this.#context
    if (call.view.broker(brokerId) === null) await fetchMetadata(call, [])
    const broker = call.view.broker(brokerId)
    // Do not wait out a reconnect backoff: another broker may become coordinator long before it ends.
    if (broker !== null && (connections.connectedTo(broker) !== null || !connections.isBackingOff(broker)))
      return await dial(call, broker)
    // The broker's address may have changed.
    metadata.requestRefresh(brokerId)
    const detail = `Broker ${brokerId} coordinates ${this.#subject}, and cannot be reached.`
    throw new VltavaError('COORDINATOR_NOT_AVAILABLE', detail)
  }
}
