// Sends requests that any broker can answer: for metadata, and those that brokers forward to the controller.

import type { Clock } from '../../base/clock.ts'
import type { Random } from '../../base/random.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Connection } from '../../net/connection.ts'
import { tlsFailureCause } from '../../net/tls.ts'
import type { ResponseOf } from '../../protocol/api.ts'
import { clusterMetadata } from '../../protocol/cluster-metadata.ts'
import { withoutStop } from '../common/options.ts'
import type { ClusterView } from './cluster-view.ts'
import type { BrokerAddress, Connections } from './connections.ts'
import { isLoginRefused, retryAction } from './retry.ts'

export interface AnyBrokerOptions {
  readonly clock: Clock
  readonly random: Random
  readonly connections: Connections
  readonly view: ClusterView
  /** The addresses the user gave. */
  readonly bootstrapUrls: readonly string[]
}

export interface Ask<T> {
  readonly request: (connection: Connection, timeoutMs: number) => Promise<T>
  /** Milliseconds for one broker, so that one that hangs does not use up the time for all. */
  readonly attemptTimeoutMs: number
  /** When to give up, in monotonic milliseconds. */
  readonly deadlineMs: number
  /**
   * Brokers that may have outdated metadata, such as a leader that was replaced without knowing it. They are asked after all
   * other reachable ones. Open connections then have no priority, because they may lead to more such brokers.
   */
  readonly notFirst?: ReadonlySet<NodeId>
}

export class AnyBroker {
  readonly #options: AnyBrokerOptions

  constructor(options: AnyBrokerOptions) {
    this.#options = options
  }

  /**
   * Asks one broker after the other until one answers: first those with an open connection, then other known brokers, then
   * the bootstrap servers, and last the addresses that failed a moment ago. An error that is not retriable is an answer too.
   * @throws VltavaError the last broker's answer. If none was reached: BOOTSTRAP_UNREACHABLE, or CONNECTION_FAILED once the
   *   cluster is known, with each address and its error.
   */
  async ask<T>(ask: Ask<T>): Promise<T> {
    const { clock, connections, view } = this.#options
    const failures = new Map<string, string>()
    const tlsFailures: VltavaError[] = []
    let answered: VltavaError | null = null
    for (const address of this.#candidates(ask.notFirst ?? new Set())) {
      const leftMs = ask.deadlineMs - clock.monotonicMs()
      if (leftMs <= 0) break
      let connection: Connection | null = null
      try {
        connection = await connections.dial(address)
        const timeoutMs = Math.min(ask.attemptTimeoutMs, ask.deadlineMs - clock.monotonicMs())
        return await ask.request(connection, Math.max(1, Math.ceil(timeoutMs)))
      } catch (thrown) {
        const error = toVltavaError(thrown)
        // An error of the dial, such as another cluster at the address, says nothing about the other addresses.
        const isAnswer = connection !== null || error.code === 'CLOSED' || isLoginRefused(error)
        if (isAnswer && retryAction(error) === 'fail') throw error
        if (isAnswer) answered = error
        failures.set(address.url, error.message)
        const tlsFailure = tlsFailureCause(error)
        if (tlsFailure !== null) tlsFailures.push(tlsFailure)
      }
    }
    if (answered !== null) throw answered
    const isBootstrap = view.clusterId === null
    if (isBootstrap && tlsFailures.length > 0 && tlsFailures.length === failures.size) {
      const reasons = [...failures.values()].join(' ')
      throw new VltavaError('BOOTSTRAP_UNREACHABLE', `No connection to ${reasons}`, { cause: tlsFailures[0] })
    }
    const each = [...failures].map(([url, why]) => `${url} (${withoutStop(why)})`).join('; ')
    const tried = each === '' ? 'the time was up before any could be tried' : each
    const message = isBootstrap
      ? `None of the bootstrap servers answered: ${tried}. Check the addresses, and that the brokers run.`
      : `None of the brokers answered: ${tried}.`
    throw new VltavaError(isBootstrap ? 'BOOTSTRAP_UNREACHABLE' : 'CONNECTION_FAILED', message)
  }

  /** The brokers to ask, in order. Each group is shuffled, so that the clients of a cluster do not all ask the same one. */
  #candidates(notFirst: ReadonlySet<NodeId>): readonly BrokerAddress[] {
    const { connections, view, bootstrapUrls } = this.#options
    const known: readonly BrokerAddress[] = view.brokers().filter(({ fenced }) => !fenced)
    const bootstrap: readonly BrokerAddress[] = bootstrapUrls.map((url) => ({ url, brokerId: null }))
    const last = new Set([...notFirst].map((brokerId) => view.broker(brokerId)?.url))
    const rank = (address: BrokerAddress): number => {
      const isOpen = connections.openTo(address) !== null
      if (!isOpen && connections.isResting(address)) return 3
      if (last.has(address.url)) return 2
      return isOpen || last.size > 0 ? 0 : 1
    }
    const candidates = [...this.#shuffled(known), ...this.#shuffled(bootstrap)]
    // The sort is stable: within a rank, known brokers stay before bootstrap servers. An address that is both counts as a
    // known broker.
    const byUrl = new Map(candidates.toReversed().map((address) => [address.url, address]))
    return candidates
      .filter((address) => byUrl.get(address.url) === address)
      .toSorted((a, b) => rank(a) - rank(b))
  }

  #shuffled(addresses: readonly BrokerAddress[]): readonly BrokerAddress[] {
    const shuffled = [...addresses]
    for (let i = shuffled.length - 1; i > 0; i--) {
      const j = this.#options.random.below(i + 1)
      const swapped = shuffled[i]!
      shuffled[i] = shuffled[j]!
      shuffled[j] = swapped
    }
    return shuffled
  }
}

/**
 * A request for the metadata of these topics; null: of all. A broker that does not know yet what this client was told by
 * another one counts as failed, so that the next one is asked: the client never sees the cluster go back in time.
 */
export function metadataRequest(
  view: ClusterView,
  topics: readonly string[] | null,
): (connection: Connection, timeoutMs: number) => Promise<ResponseOf<typeof clusterMetadata>> {
  return async (connection, timeoutMs) => {
    const { body } = await connection.request(clusterMetadata, { topics }, { timeoutMs })
    // The first answer may be too old as well. It still ends the bootstrap, and names other brokers to ask.
    if (view.clusterId === null) view.applyCluster(body)
    // Metadata offsets of another cluster are not comparable; `applyAnswer` refuses its answer.
    if (body.clusterId === view.clusterId) view.requireCurrent(body)
    return body
  }
}
