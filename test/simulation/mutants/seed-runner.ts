// Runs seeds with a mutant switched on, in processes that all mutants share.
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { PLAIN, Worker } from '../worker-pool.ts'
import type { Mutant, SimulationKiller } from './mutant.ts'
import { mutantSwitchPlugin } from './mutant-switch.ts'
import type { MutantRequest } from './mutant-worker.ts'
import { compiledUrl, repositoryUrl } from './paths.ts'

/** A mutant may allocate without end. */
const HEAP_MB = 1_500
/** For the rule `twice`: the seed that runs first in one of the two processes. */
const SEED_BEFORE = 3_000_000_000
/** For the rule `twice`: enough for an election and the first requests. */
const COMPARED_EVENTS = 2_000

export class SeedRunner {
  readonly #mutants: readonly Mutant[]
  /** Inside the checkout, where the bundle finds its packages. */
  readonly #directory = mkdtempSync(fileURLToPath(new URL('mutants-', compiledUrl)))
  readonly #script = join(this.#directory, 'worker.js')
  readonly #workers: Worker<MutantRequest>[] = []
  readonly #idle: Worker<MutantRequest>[] = []
  #built: Promise<unknown> | null = null

  constructor(mutants: readonly Mutant[]) {
    this.#mutants = mutants
  }

  /**
   * @param mutantId null for the unchanged product
   * @returns null for a clean run
   */
  async failureOf(
    mutantId: string | null,
    seed: number,
    rule: SimulationKiller['rule'],
  ): Promise<string | null> {
    this.#built ??= build({
      input: fileURLToPath(new URL('test/simulation/mutants/mutant-worker.ts', repositoryUrl)),
      platform: 'node',
      external: /^[@\w][\w-]/,
      plugins: [mutantSwitchPlugin(this.#mutants)],
      output: { file: this.#script, codeSplitting: false },
    })
    await this.#built
    const worker = this.#idle.pop() ?? this.#newWorker()
    const request: MutantRequest = { mutantId, seed, invariants: true }
    const failure =
      rule === 'twice' ? await this.#compare(worker, request) : (await worker.run(request)).failure?.what
    this.#idle.push(worker)
    return failure ?? null
  }

  close(): void {
    for (const worker of this.#workers) worker.stop()
    rmSync(this.#directory, { recursive: true, force: true })
  }

  async #compare(used: Worker<MutantRequest>, whole: MutantRequest): Promise<string | null> {
    const request: MutantRequest = { ...whole, isReal: true, eventsMax: COMPARED_EVENTS }
    const fresh = this.#newWorker()
    const first = await fresh.run(request)
    fresh.stop()
    await used.run({ ...request, seed: SEED_BEFORE })
    const second = await used.run(request)
    const failure = first.failure ?? second.failure
    return failure?.what ?? (first.digest === second.digest ? null : 'SIM-4: two runs differ')
  }

  #newWorker(): Worker<MutantRequest> {
    const execArgv = [...PLAIN, `--max-old-space-size=${HEAP_MB}`]
    const worker = new Worker<MutantRequest>({ execArgv, script: this.#script })
    this.#workers.push(worker)
    return worker
  }
}
