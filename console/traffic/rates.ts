// Computes throughput rates from the brokers' counters. No I/O.
import { TRAFFIC_COUNTERS, type Traffic } from '../../src/formats/protocol/surveys.ts'

interface CounterSample {
  readonly brokerId: number
  readonly answer: (Traffic & { readonly clockMs: number }) | null
}

/** Returns per-second rates, summed over the brokers present in both samples; null if there are none. */
export function ratesBetween(
  before: readonly CounterSample[],
  after: readonly CounterSample[],
): Traffic | null {
  let rates: Record<keyof Traffic, number> | null = null
  for (const { brokerId, answer: now } of after) {
    const then = before.find((sample) => sample.brokerId === brokerId)?.answer
    if (!then || !now || now.clockMs <= then.clockMs) continue
    // A counter decreased: the broker restarted or a topic was deleted.
    if (TRAFFIC_COUNTERS.some((name) => now[name] < then[name])) continue
    rates ??= { recordsIn: 0, recordsOut: 0, bytesIn: 0, bytesOut: 0 }
    for (const name of TRAFFIC_COUNTERS)
      rates[name] += (1_000 * (now[name] - then[name])) / (now.clockMs - then.clockMs)
  }
  return rates
}
