// Complements Vitest's `minimal` reporter, which prints only failures and totals: a line for each tenth of the run, the reasons of
// skipped tests, and the slowest files.
const PROGRESS_LINES = 10
const SLOWEST_FILES = 5

export default class ProgressReporter {
  #fileCount = 0
  #finishedCount = 0

  /** @param {readonly unknown[]} specifications */
  onTestRunStart(specifications) {
    this.#fileCount = specifications.length
    this.#finishedCount = 0
  }

  onTestModuleEnd() {
    this.#finishedCount++
    if (this.#fileCount <= PROGRESS_LINES) return
    if (this.#finishedCount % Math.ceil(this.#fileCount / PROGRESS_LINES) === 0)
      console.log(`${this.#finishedCount} of ${this.#fileCount} test files done`)
  }

  /** @param {readonly import('vitest/node').TestModule[]} modules */
  onTestRunEnd(modules) {
    for (const module of modules) printSkipReasons(module)
    if (modules.length <= SLOWEST_FILES) return
    /** @param {import('vitest/node').TestModule} module */
    const seconds = (module) => module.diagnostic().duration / 1_000
    console.log('\nSlowest files:')
    for (const module of modules.toSorted((a, b) => seconds(b) - seconds(a)).slice(0, SLOWEST_FILES))
      console.log(`${seconds(module).toFixed(1).padStart(7)} s  ${module.relativeModuleId}`)
  }
}

/**
 * A test gives its reason with `skip(condition, reason)`.
 * @param {import('vitest/node').TestModule} module
 */
function printSkipReasons(module) {
  for (const test of module.children.allTests('skipped')) {
    const result = test.result()
    if (result.state === 'skipped' && result.note !== undefined)
      console.log(`Skipped in ${module.relativeModuleId}: "${test.fullName}". ${result.note}`)
  }
}
