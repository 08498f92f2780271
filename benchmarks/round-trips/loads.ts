// When the calls are made. Each load resolves to the typical time of a call, in milliseconds.
import { setTimeout as delay } from 'node:timers/promises'
import { median } from '../cluster.js'

export type Call = () => Promise<unknown>
/** @param size scales the number of calls; it is the value of `--seconds` */
export type Load = (call: Call, roundTripMs: number, size: number) => Promise<number>

const CALLS_PER_ROUND_TRIP = 10
/** The first calls meet empty queues, so they do not count. */
const LEAD_IN = { steady: 100, lone: 2, backlog: 5 } as const

/** Independent calls, as a web server makes them. */
export const steady: Load = async (call, roundTripMs, size) => {
  const timesMs: Promise<number>[] = []
  for (let i = 0; i < LEAD_IN.steady + 100 * size; i++) {
    timesMs.push(timed(call))
    await delay(roundTripMs / CALLS_PER_ROUND_TRIP)
  }
  return median((await Promise.all(timesMs)).slice(LEAD_IN.steady))
}

/** One call at a time. The pauses vary, so that the calls do not follow the rhythm of the brokers. */
export const lone: Load = async (call, roundTripMs, size) => {
  const timesMs: number[] = []
  for (let i = 0; i < LEAD_IN.lone + 3 * size; i++) {
    await delay(roundTripMs * (2 + ((i * 0.37) % 1)))
    timesMs.push(await timed(call))
  }
  return median(timesMs.slice(LEAD_IN.lone))
}

/** All calls at once. The figure is the mean time from the end of one to the end of the next. */
export const backlog: Load = async (call, _roundTripMs, size) => {
  const gaps = 8 * size
  const endsMs: number[] = []
  await Promise.all(
    Array.from({ length: LEAD_IN.backlog + gaps + 1 }, () =>
      call().then(() => endsMs.push(performance.now())),
    ),
  )
  return (endsMs.at(-1)! - endsMs[LEAD_IN.backlog]!) / gaps
}

async function timed(call: Call): Promise<number> {
  const startMs = performance.now()
  await call()
  return performance.now() - startMs
}
