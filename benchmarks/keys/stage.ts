// What the scenarios share: the keys, the value and a closed loop of calls.
import type { Pace } from '../peers/plan.js'
import type { Processes } from '../peers/processes.js'
import type { Turn } from '../report/rows.js'

export const IN_FLIGHT = 200
export const VALUE: Uint8Array = Buffer.alloc(100, 'v')

export interface Stage {
  readonly pace: Pace
  readonly withNats: boolean
  readonly versions: Set<string>
  readonly group: () => Processes
  readonly print: (line: string) => void
}

/** A topic or a bucket. Every method rejects unless it has done its work. */
export interface Store {
  readonly title: string
  /** Stores the keys from 0 to `count`, in the fastest way that the system has. */
  load(count: number): Promise<void>
  /** Resolves to the new version. With null, the key must be absent. */
  put(index: number, ifVersion: string | null): Promise<string>
  get(index: number): Promise<void>
}

export const keyAt = (index: number): string => `key-${index}`

export const randomBelow = (count: number): number => Math.floor(Math.random() * count)

export async function inLoops(count: number, loop: (index: number) => Promise<void>): Promise<void> {
  await Promise.all(Array.from({ length: count }, (_, index) => loop(index)))
}

/** The figure is calls a second. */
export async function callRate(
  durationMs: number,
  call: (loop: number) => Promise<unknown>,
  loops: number = IN_FLIGHT,
): Promise<Turn> {
  const startMs = performance.now()
  let calls = 0
  await inLoops(loops, async (loop) => {
    do {
      await call(loop)
      calls++
    } while (performance.now() - startMs < durationMs)
  })
  return { figure: (1_000 * calls) / (performance.now() - startMs), seconds: durationMs / 1_000 }
}
