// Runs tests with a mutant switched on. One Vitest serves all mutants, so each module is transformed only once.
import { fileURLToPath } from 'node:url'
import { createVitest, type Vitest } from 'vitest/node'
import type { Mutant, Scenario } from './mutant.ts'
import { mutantSwitchPlugin } from './mutant-switch.ts'
import { repositoryUrl } from './paths.ts'

/** A deadline against a mutant that never ends, not a measure of speed. */
const STUCK_AFTER_MS = 900_000

export class TestRunner {
  readonly #mutants: readonly Mutant[]
  #vitest: Vitest | null = null
  #lastRun: Promise<unknown> = Promise.resolve()

  constructor(mutants: readonly Mutant[]) {
    this.#mutants = mutants
  }

  /**
   * Calls run one after the other.
   * @returns the titles of the tests that failed.
   * @throws Error if a file does not load, or the tests do not end.
   */
  failedTests(mutantId: string, scenario: Scenario): Promise<readonly string[]> {
    const run = this.#lastRun.then(() => withDeadline(mutantId, this.#run(mutantId, scenario)))
    this.#lastRun = run
    return run
  }

  async close(): Promise<void> {
    await this.#vitest?.close()
  }

  async #run(mutantId: string, { files, expected }: Scenario): Promise<readonly string[]> {
    this.#vitest ??= await this.#start()
    const vitest = this.#vitest
    vitest.provide('mutantId', mutantId)
    // Vitest matches the pattern against the full name, which begins with the names of the suites.
    vitest.setGlobalTestNamePattern(expected.source.replace(/^\^/, ''))
    const specifications = files.map((file) =>
      vitest.getRootProject().createSpecification(fileURLToPath(new URL(file, repositoryUrl))),
    )
    await vitest.runTestSpecifications(specifications)
    return specifications.flatMap(({ testModule, moduleId }) => {
      if (testModule === undefined || testModule.children.size === 0)
        throw new Error(`Mutant ${mutantId}: ${moduleId} did not load: ${testModule?.errors()[0]?.message}`)
      return [...testModule.children.allTests('failed')].map(({ name }) => name)
    })
  }

  async #start(): Promise<Vitest> {
    const vitest = await createVitest(
      'test',
      {
        // The module cache of the project's config could serve a module without its mutants.
        config: false,
        root: fileURLToPath(repositoryUrl),
        setupFiles: ['test/support/setup.ts', 'test/simulation/mutants/vitest-setup.ts'],
        watch: false,
        reporters: [{}],
        maxWorkers: 1,
        // A timeout on a busy machine must not count as a kill.
        testTimeout: 0,
        hookTimeout: 0,
      },
      { plugins: [mutantSwitchPlugin(this.#mutants)] },
    )
    await vitest.standalone()
    return vitest
  }
}

function withDeadline<T>(mutantId: string, run: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(reject, STUCK_AFTER_MS, new Error(`Mutant ${mutantId}: its tests do not end.`))
    run.finally(() => clearTimeout(timer)).then(resolve, reject)
  })
}
