import { setTimeout as sleep } from 'node:timers/promises'

export interface Pace {
  readonly perSecond: number
  readonly durationMs: number
}

/** Starts the steps at a fixed rate, whether or not earlier ones have ended. Each gets the time at which it was due. */
export async function paced(
  { perSecond, durationMs }: Pace,
  step: (index: number, dueMs: number) => Promise<void>,
): Promise<void> {
  const startMs = performance.now()
  const running = new Set<Promise<void>>()
  const errors: unknown[] = []
  for (let i = 0; i < (perSecond * durationMs) / 1_000 && errors.length === 0; i++) {
    const dueMs = startMs + (1_000 * i) / perSecond
    while (performance.now() < dueMs) await sleep(Math.max(1, dueMs - performance.now()))
    const done: Promise<void> = step(i, dueMs)
      .catch((error: unknown) => void errors.push(error))
      .finally(() => running.delete(done))
    running.add(done)
  }
  await Promise.all(running)
  if (errors.length > 0) throw errors[0]
}
