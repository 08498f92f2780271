import type { LeaderEpoch, PartitionKey } from '../../../src/model/ids.ts'
import type { RunningNodeView } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from './violation.ts'

export const STEP_ASIDE_MAX_MS = 10_000
const CHECK_EVERY_MS = 250

/** STALE-LEADER: 10 s after another broker has begun to lead, the old leader serves no client. It holds for paused nodes too. */
export class StaleLeaders {
  readonly #newestEpochs = new Map<PartitionKey, LeaderEpoch>()
  readonly #replacedAtMsByRole = new WeakMap<object, number>()
  #checkAtMs = 0

  /** @throws InvariantViolation */
  check(nodes: readonly RunningNodeView[], nowMs: number): void {
    if (nowMs < this.#checkAtMs) return
    this.#checkAtMs = nowMs + CHECK_EVERY_MS
    for (const { id, server } of nodes) {
      for (const partition of server.broker?.registry.hostedPartitions ?? []) {
        const { key, leader } = partition
        if (leader === null) continue
        if (leader.leaderEpoch >= (this.#newestEpochs.get(key) ?? 0)) {
          this.#newestEpochs.set(key, leader.leaderEpoch)
          continue
        }
        const replacedAtMs = this.#replacedAtMsByRole.get(leader) ?? nowMs
        this.#replacedAtMsByRole.set(leader, replacedAtMs)
        demand(
          nowMs - replacedAtMs < STEP_ASIDE_MAX_MS || partition.readableReplica(false) === null,
          'STALE-LEADER',
          () =>
            `node ${id} serves ${key} in epoch ${leader.leaderEpoch}, ${Math.round(nowMs - replacedAtMs)} ms after it was replaced`,
        )
      }
    }
  }
}
