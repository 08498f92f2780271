// Computes throughput rates from the brokers' counters. No I/O.
import type { BrokerStats } from '../../src/client/admin/cluster-summary-admin.ts'

const COUNTERS = ['recordsIn', 'recordsOut', 'bytesIn', 'bytesOut'] as const

export type Rates = Readonly<Record<(typeof COUNTERS)[number], number>>

interface CounterSample {
  readonly brokerId: number
  readonly answer: (Rates & Pick<BrokerStats, 'clockMs'>) | null
}

/** Returns per-second rates, summed over the brokers present in both samples; null if there are none. */
export function ratesBetween(
  before: readonly CounterSample[],
  after: readonly CounterSample[],
): Rates | null {
  let rates: Record<keyof Rates, number> | null = null
  for (const { brokerId, answer: now } of after) {
    const then = before.find((sample) => sample.brokerId === brokerId)?.answer
    if (!then || !now || now.clockMs <= then.clockMs) continue
    // A counter decreased: the broker restarted or a topic was deleted.
    if (COUNTERS.some((name) => now[name] < then[name])) continue
    rates ??= { recordsIn: 0, recordsOut: 0, bytesIn: 0, bytesOut: 0 }
    for (const name of COUNTERS)
      rates[name] += (1_000 * (now[name] - then[name])) / (now.clockMs - then.clockMs)
  }
  return rates
}
