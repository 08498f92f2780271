// A process that runs seeds, each with the mutant that its request names. seed-runner.ts bundles it with all mutants.
import { NondeterministicApiGuard } from '../../../src/io/platform/node/nondeterministic-api-guard.ts'
import type { RunReport, RunRequest } from '../messages.ts'
import { runKindOfSeed } from '../run-seed.ts'
import { activateMutant } from './active-mutant.ts'

export interface MutantRequest extends RunRequest {
  /** null for the unchanged product. */
  readonly mutantId: string | null
  /** Leaves the real clock and randomness in place. */
  readonly isReal?: true
  readonly eventsMax?: number
}

/** The first failure of the current run that the simulation cannot see itself. */
let stray: string | null = null

const guard = new NondeterministicApiGuard(({ message }) => {
  stray ??= `SIM-2: ${message}`
})

async function run({ mutantId, isReal, ...options }: MutantRequest): Promise<RunReport> {
  activateMutant(mutantId)
  stray = null
  const begin = (): void => {
    if (stray !== null) throw new Error(stray)
    if (!isReal) guard.startEnforcing()
  }
  const { plan, ...result } = await runKindOfSeed({
    ...options,
    onTurn: { begin, end: () => guard.stopEnforcing() },
  })
  const failure =
    stray === null ? result.failure : { what: stray, atEvent: result.events, atMs: result.virtualMs }
  return { ...result, failure, faults: plan.faults, cpuMs: 0, marks: {}, recent: [] }
}

// Either would end a real node.
for (const event of ['unhandledRejection', 'uncaughtException']) {
  process.on(event, (thrown: unknown) => {
    stray ??= `CRASH: ${String(thrown)}`
  })
}
process.on('message', (request: MutantRequest) => {
  run(request).then(
    (report) => process.send!(report),
    (error: unknown) => {
      console.error(error)
      process.exit(1)
    },
  )
})
process.on('disconnect', () => process.exit(0))
