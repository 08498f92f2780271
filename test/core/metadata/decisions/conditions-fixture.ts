import { BrokerHealth, type HealthReport } from '../../../../src/core/metadata/broker-health.ts'
import type { NodeId } from '../../../../src/model/ids.ts'

/** The brokers' own reports, by their ids. */
export type Said = Readonly<Record<number, HealthReport>>

export const WELL: HealthReport = { unreachable: [], diskFull: false }
export const FULL: HealthReport = { unreachable: [], diskFull: true }
export const misses = (...unreachable: NodeId[]): HealthReport => ({ unreachable, diskFull: false })

const VITALS = { sidelined: null, wasPaused: false, isStarved: false }
export const PUNCTUAL: HealthReport = { ...WELL, vitals: VITALS }
export const PAUSED: HealthReport = { ...WELL, vitals: { ...VITALS, wasPaused: true } }
export const SLOW = sidelined('slow')
export const STALLED = sidelined('stalled')

function sidelined(fault: 'slow' | 'stalled'): HealthReport {
  return { ...WELL, vitals: { ...VITALS, sidelined: { fault, evidence: 'an fsync takes 3 s' } } }
}

/** @param heartbeats how often each broker has said so, half a second apart */
export function saying(said: Said, heartbeats = 3): BrokerHealth {
  const health = new BrokerHealth()
  for (let i = 0; i < heartbeats; i++)
    for (const [id, condition] of Object.entries(said)) health.report(Number(id), condition, 500 * i)
  return health
}

/** All that brokers 1 to 3 can say of their disks and of each other, but for both at once. */
export function* allSaid(): Iterable<Said> {
  const states = (a: NodeId, b: NodeId): readonly HealthReport[] => [
    ...[WELL, PUNCTUAL, FULL, SLOW, STALLED],
    ...[misses(a), misses(b), misses(a, b)],
  ]
  for (const one of states(2, 3)) {
    for (const two of states(1, 3)) {
      for (const three of states(1, 2)) yield { 1: one, 2: two, 3: three }
    }
  }
}
