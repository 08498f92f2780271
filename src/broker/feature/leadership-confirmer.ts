// A leader may have been replaced without knowing it, and would then serve stale results. This file proves that a leader had no successor
// when a request arrived, like Raft's ReadIndex (ADR 96). Either all possible successors still follow it, or a linearizable read of the
// metadata still names it. A witness is one of those followers, or the controller. Timeouts only decide when to give up, never the result.

import { deferred } from '../../base/async/promises.ts'
import { partitionOf } from '../../core/metadata/cluster-image.ts'
import { coversEarlierEpochs, possibleSuccessors } from '../../core/replication/partition-leader.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { confirmLeader } from '../../formats/protocol/peer/keys.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import { PeerRequestBatcher } from '../cluster/peers.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { HostingContext } from '../partition/partition-registry.ts'

/** After this wait for the followers, the controller is queried too. A silent follower of an idle partition can stay in the ISR. */
const CONTROLLER_FALLBACK_MS = 100
/** The most requests in flight to each witness. Further confirmations wait, and then share a request. */
const REQUESTS_IN_FLIGHT_MAX = 2

type Witness = NodeId | 'controller'
type Outcome = 'replicas' | 'controller' | 'failed'

export class LeadershipConfirmer {
  readonly counts: Record<Outcome, number> = { replicas: 0, controller: 0, failed: 0 }
  readonly #context: HostingContext
  readonly #batcher: PeerRequestBatcher<LeaderRole, boolean, Witness>
  /**
   * The queries that are not sent yet. A caller may join only such a query, because the response to one in flight can predate the caller's
   * request (KEY-22).
   */
  readonly #unsentQueries = new Map<Witness, Map<LeaderRole, Promise<boolean>>>()

  constructor(context: HostingContext) {
    this.#context = context
    this.#batcher = new PeerRequestBatcher({
      send: (witness, roles) => this.#send(witness, roles),
      inFlightMax: REQUESTS_IN_FLIGHT_MAX,
      itemsMax: PARTITIONS_PER_REQUEST_MAX,
    })
  }

  /**
   * Resolves if the role's high watermark covers every record that was committed before this call. That takes two things. The high
   * watermark must cover what earlier leaders have committed, and no later leader may exist. The possible successors are the replicas that
   * a clean election could choose: while all of them follow this leader, none of them has led a later epoch.
   * @throws VltavaError LEADER_NOT_AVAILABLE, which makes clients refresh their metadata and retry
   */
  async confirm(role: LeaderRole, timeoutMs = Number.POSITIVE_INFINITY): Promise<void> {
    if (role.hasEnded) throw this.#failure(role, 'its leader epoch has ended')
    if (!coversEarlierEpochs(role.stateMachine))
      throw this.#failure(role, `it has yet to learn how much is committed; ${role.describeIsr()}`)
    const successors = possibleSuccessors(role.stateMachine)
    const outcome = successors.length === 0 ? 'replicas' : await this.#runRound(role, successors, timeoutMs)
    if (outcome === 'failed')
      throw this.#failure(
        role,
        `neither the controller nor all of the brokers ${successors.join(', ')} agreed in time. Check its links to them`,
      )
    this.counts[outcome]++
  }

  /** The follower's side. A role never returns to an earlier leader epoch, not even after a restart (REP-27). */
  handle({ partitions }: RequestOf<typeof confirmLeader>): ResponseOf<typeof confirmLeader> {
    const { registry } = this.#context
    const follows = partitions.map(
      ({ topicId, partition, leaderEpoch }) =>
        registry.find(registry.keyOf(topicId, partition))?.follower?.leaderEpoch === leaderEpoch,
    )
    return { follows }
  }

  /**
   * Asks all successors, and the controller too if one of them disagrees or is slow. Resolves to whichever confirms first, or to `failed`.
   */
  async #runRound(role: LeaderRole, successors: readonly NodeId[], timeoutMs: number): Promise<Outcome> {
    const {
      environment: { clock },
      settings,
    } = this.#context
    const outcome = deferred<Outcome>()
    const fallback = deferred<void>()
    const fail = (): void => outcome.resolve('failed')
    const timers = [
      clock.setTimer(CONTROLLER_FALLBACK_MS, () => fallback.resolve()),
      clock.setTimer(Math.min(timeoutMs, settings.controllerRequestTimeoutMs), fail),
    ]
    const byReplicas = Promise.all(successors.map((id) => this.#query(id, role))).then((results) =>
      results.includes(false) ? fallback.resolve() : outcome.resolve('replicas'),
    )
    const byController = fallback.promise.then(async () => {
      if (await this.#query('controller', role)) outcome.resolve('controller')
    })
    // Once both ways have ended, `fail` takes effect only if neither has confirmed.
    Promise.all([byReplicas, byController]).then(fail, outcome.reject)
    try {
      return await outcome.promise
    } finally {
      for (const timer of timers) timer.cancel()
    }
  }

  #query(witness: Witness, role: LeaderRole): Promise<boolean> {
    const unsent = this.#unsentQueries.get(witness) ?? new Map<LeaderRole, Promise<boolean>>()
    this.#unsentQueries.set(witness, unsent)
    const query = unsent.get(role) ?? this.#batcher.send(witness, role)
    unsent.set(role, query)
    return query
  }

  /** A witness that is unreachable confirms nothing. */
  async #send(witness: Witness, roles: readonly LeaderRole[]): Promise<readonly boolean[]> {
    const { peers, settings, freshImage } = this.#context
    for (const role of roles) this.#unsentQueries.get(witness)!.delete(role)
    try {
      if (witness === 'controller') {
        const image = await freshImage()
        return roles.map((role) => partitionOf(image, role)?.leaderEpoch === role.leaderEpoch)
      }
      const partitions = roles.map(({ topicId, partition, leaderEpoch }) => ({
        topicId,
        partition,
        leaderEpoch,
      }))
      const options = { timeoutMs: settings.roundTripTimeoutMs }
      return (await peers.toBroker(witness, confirmLeader, { partitions }, options)).body.follows
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      return roles.map(() => false)
    }
  }

  #failure({ partition }: LeaderRole, reason: string): VltavaError {
    this.counts.failed++
    const detail = `Broker ${this.#context.nodeId} cannot confirm that it has the latest records of partition ${partition}: ${reason}.`
    return new VltavaError('LEADER_NOT_AVAILABLE', detail)
  }
}
