import { BrokerHealth, type HealthReport } from '../../../../src/core/metadata/broker-health.ts'
import type { NodeId } from '../../../../src/model/ids.ts'

/** The brokers' own reports, by their ids. */
export type Said = Readonly<Record<number, HealthReport>>

export const WELL: HealthReport = { unreachable: [], diskFull: false }
export const FULL: HealthReport = { unreachable: [], diskFull: true }
export const misses = (...unreachable: NodeId[]): HealthReport => ({ unreachable, diskFull: false })

export function saying(said: Said): BrokerHealth {
  const health = new BrokerHealth()
  for (const [id, condition] of Object.entries(said)) health.report(Number(id), condition)
  return health
}

/** All that brokers 1 to 3 can say of their disks and of each other, but for both at once. */
export function* allSaid(): Iterable<Said> {
  const states = (a: NodeId, b: NodeId): readonly HealthReport[] => [
    ...[WELL, FULL],
    ...[misses(a), misses(b), misses(a, b)],
  ]
  for (const one of states(2, 3)) {
    for (const two of states(1, 3)) {
      for (const three of states(1, 2)) yield { 1: one, 2: two, 3: three }
    }
  }
}
