// What the kinds of seeds share that have their own workload: how they notice a failure, and how they report their end.

import type { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'
import type { SimulationOptions } from './simulation-run.ts'

/** The hooks of a run in which no node may end by itself or log an error. */
export function strictHooks(
  options: SimulationOptions,
  fail: (thrown: unknown) => void,
  mark: (name: string) => void,
) {
  return {
    faultHooks: { onFault: () => {} },
    onTraceLine: options.onLine,
    onTurn: options.onTurn,
    onStray: () => fail(new Error('SIM-5: something real has woken simulated code')),
    onLogEvent: (event) => mark(`log ${event}`),
    onLoggedError: (node, text) => fail(new Error(`JEP-4: node ${node} logged an error: ${text}`)),
    onFailure: ({ node, reason, error }) =>
      fail(new Error(`JEP-4: node ${node}: ${reason}`, { cause: error })),
  } satisfies Partial<ConstructorParameters<typeof SimulationEnvironment>[0]>
}

/** The part of a result that the kernel and the trace know. @param what the first problem, if there was one */
export function outcomeOf({ kernel, trace }: SimulationEnvironment, what: string | undefined) {
  const [events, virtualMs] = [kernel.executedEventCount, kernel.nowMs]
  return {
    events,
    virtualMs,
    failure: what === undefined ? null : { what, atEvent: events, atMs: virtualMs },
    digest: trace.digest(),
    prefixes: trace.intermediateDigests,
    recent: trace.recentLines,
  }
}
