import { setImmediate } from './real-timers.ts'

export type SequentialMacrotaskRunner = (steps: readonly (() => void)[]) => void

/**
 * Runs simulation steps in order, each after all promise reactions, microtasks and next ticks of the previous one. All steps of
 * one call run in the same event loop phase, so no timer or I/O callback interleaves.
 */
export function createMacrotaskRunner(): SequentialMacrotaskRunner {
  return (steps) => {
    for (const step of steps) setImmediate(step)
  }
}
