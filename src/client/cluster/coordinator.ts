// Finds the coordinator of one group and sends requests to it.
import { excusingFreezes } from '../../base/async/freeze-watch.ts'
import { Sleeper } from '../../base/async/sleeper.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Connection } from '../../net/connection.ts'
import { isDelayedByLink } from '../../net/request-table.ts'
import type { RequestOf, ResponseOf } from '../../protocol/api.ts'
import type { metadataChanged } from '../../protocol/cluster-metadata.ts'
import { findCoordinator } from '../../protocol/groups/membership.ts'
import type { ClientContext } from './client-context.ts'
import { retryAction, retryPauseMs } from './retry.ts'

/** How long a broker may take before the client asks again who coordinates. */
export const COORDINATOR_ATTEMPT_MS = 5_000

/** Limits the pause between two attempts, to 200 ms by default: a member without a connection has only a short grace. */
const BACKOFF_ATTEMPT_MAX = 3

export type CoordinatorRequest<T> = (connection: Connection, timeoutMs: number) => Promise<T>

type Found = ResponseOf<typeof findCoordinator>

export class Coordinator {
  readonly #context: ClientContext
  readonly #groupId: string
  readonly #create: boolean
  readonly #sleeper: Sleeper
  /** Each ends one attempt in flight. */
  readonly #attempts = new Set<(error: VltavaError) => void>()
  #found: Found | null = null
  #isDoubted = false
  /** Brokers that did not answer or did not coordinate. They are the last to be asked who does. */
  #suspects: ReadonlySet<NodeId> = new Set()

  /** @param options create: whether to make the internal topic. Otherwise calls fail with GROUP_ID_NOT_FOUND without it. */
  constructor(context: ClientContext, groupId: string, options: { readonly create: boolean }) {
    this.#context = context
    this.#groupId = groupId
    this.#create = options.create
    this.#sleeper = new Sleeper(context.environment.clock)
  }

  /** null until a coordinator was found. */
  get brokerId(): NodeId | null {
    return this.#found?.brokerId ?? null
  }

  /**
   * Repeats the request until a coordinator has answered it.
   * @throws VltavaError the first error that is not retriable, or the last one.
   */
  ask<T>(request: CoordinatorRequest<T>, deadlineMs: number): Promise<T> {
    return excusingFreezes(this.#context.environment.clock, deadlineMs, (endMs) =>
      this.#repeat(request, endMs),
    )
  }

  async #repeat<T>(request: CoordinatorRequest<T>, endMs: () => number): Promise<T> {
    const { environment, calls } = this.#context
    const leftMs = (): number => Math.ceil(endMs() - environment.clock.monotonicMs())
    if (calls.view.clusterId === null) await calls.metadata([], endMs())
    for (let failures = 1; ; failures++) {
      try {
        return await this.once(request, Math.max(1, Math.min(COORDINATOR_ATTEMPT_MS, leftMs())))
      } catch (thrown) {
        const error = toVltavaError(thrown)
        if (retryAction(error) === 'fail' || leftMs() <= 0) throw error
        await this.pause(failures)
        if (leftMs() <= 0 || this.#sleeper.isStopped) throw error
      }
    }
  }

  /** Makes one attempt. @throws VltavaError */
  async once<T>(request: CoordinatorRequest<T>, timeoutMs: number = COORDINATOR_ATTEMPT_MS): Promise<T> {
    const found = this.#found === null || this.#isDoubted ? await this.#find(timeoutMs) : this.#found
    try {
      return await new Promise<T>((resolve, reject) => {
        this.#attempts.add(reject)
        this.#dial(found.brokerId, timeoutMs)
          .then((connection) => request(connection, timeoutMs))
          .finally(() => this.#attempts.delete(reject))
          .then(resolve, reject)
      })
    } catch (thrown) {
      const error = toVltavaError(thrown)
      // After a broken connection the same broker is dialled at once; a dead one refuses that.
      const staysCoordinator =
        error.code === 'CONNECTION_LOST' ||
        error.code === 'COORDINATOR_LOAD_IN_PROGRESS' ||
        isDelayedByLink(error)
      if (error.retriable && !staysCoordinator && this.#found === found) {
        this.#isDoubted = true
        this.#suspects = new Set([found.brokerId])
      }
      throw error
    }
  }

  /** Waits before the next attempt, or until another coordinator is known. @param failures in a row, from 1. */
  pause(failures: number): Promise<void> {
    const { settings, environment } = this.#context
    const attempt = Math.min(failures, BACKOFF_ATTEMPT_MAX)
    return this.#sleeper.sleep(Math.max(1, retryPauseMs(attempt, settings, environment.random)))
  }

  /** @returns whether the hint names a new coordinator. */
  applyHint(hint: RequestOf<typeof metadataChanged>): boolean {
    const found = this.#found
    if (found === null) return false
    const news = hint.partitions.find(
      (one) => one.topicId === found.topicId && one.partition === found.partition,
    )
    if (news === undefined || news.leader === null || news.leaderEpoch <= found.leaderEpoch) return false
    this.#learn({ ...found, brokerId: news.leader, leaderEpoch: news.leaderEpoch })
    return true
  }

  /** Ends the pauses. */
  close(): void {
    this.#sleeper.stop()
  }

  async #find(timeoutMs: number): Promise<Found> {
    const { anyBroker, calls } = this.#context
    const body = { groupId: this.#groupId, create: this.#create }
    const { body: answer } = await anyBroker.ask({
      request: (connection, leftMs) => connection.request(findCoordinator, body, { timeoutMs: leftMs }),
      attemptTimeoutMs: timeoutMs,
      deadlineMs: calls.deadlineMs(timeoutMs),
      notFirst: this.#suspects,
    })
    return this.#learn(answer)
  }

  /** Keeps the newest coordinator. A replaced one may be frozen, so nothing waits for its answers. */
  #learn(found: Found): Found {
    const known = this.#found
    this.#isDoubted = false
    if (known?.topicId === found.topicId && known.leaderEpoch >= found.leaderEpoch) return known
    this.#found = found
    const detail = `Broker ${found.brokerId} has taken over group "${this.#groupId}".`
    for (const end of this.#attempts) end(new VltavaError('NOT_COORDINATOR', detail))
    this.#sleeper.wake()
    return found
  }

  async #dial(brokerId: NodeId, timeoutMs: number): Promise<Connection> {
    const { calls, connections, metadata } = this.#context
    if (calls.view.broker(brokerId) === null) await calls.metadata([], calls.deadlineMs(timeoutMs))
    const broker = calls.view.broker(brokerId)
    // A dial would wait for the end of the rest, and another broker may coordinate long before.
    if (broker !== null && (connections.openTo(broker) !== null || !connections.isResting(broker)))
      return await connections.dial(broker)
    // The broker may have another address by now.
    metadata.requestRefresh(brokerId)
    const detail = `Broker ${brokerId} coordinates group "${this.#groupId}", and cannot be reached.`
    throw new VltavaError('COORDINATOR_NOT_AVAILABLE', detail)
  }
}
