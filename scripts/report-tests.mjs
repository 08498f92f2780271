// node scripts/report-tests.mjs <file>...: lists the slowest files and the failures in Vitest's JSON reports, and the totals.
// The failures are repeated here because CI may show only the last lines of its output.
import { existsSync, readFileSync } from 'node:fs'
import { relative } from 'node:path'

const DETAIL_LINES = 20
const SLOWEST_FILES = 15

const totals = { passed: 0, failed: 0, skipped: 0 }
const paths = process.argv.slice(2)
/** @type {import('vitest/reporters').JsonTestResults[]} */
const reports = paths.filter(existsSync).map((path) => JSON.parse(readFileSync(path, 'utf8')))
printSlowest(reports.flatMap(({ testResults }) => testResults))
for (const report of reports) add(report)
for (const path of paths)
  if (!existsSync(path)) fail(`${path} is missing: the tests did not run, because an earlier step failed`)
if (totals.skipped > 0) console.log(`${totals.skipped} skipped`)
console.log(`${totals.passed} passed, ${totals.failed} failed`)
process.exitCode = totals.failed === 0 && totals.passed > 0 ? 0 : 1

/** @param {import('vitest/reporters').JsonTestResult[]} files */
function printSlowest(files) {
  const timed = files.map(({ name, startTime, endTime }) => ({ name, ms: endTime - startTime }))
  console.log('\nThe slowest test files:')
  for (const { name, ms } of timed.sort((a, b) => b.ms - a.ms).slice(0, SLOWEST_FILES))
    console.log(`${(ms / 1_000).toFixed(0).padStart(5)} s  ${relative('.', name)}`)
}

/** @param {import('vitest/reporters').JsonTestResults} report */
function add({ testResults, numPassedTests, numPendingTests }) {
  totals.passed += numPassedTests
  totals.skipped += numPendingTests
  for (const { name, status, message, assertionResults } of testResults) {
    const path = relative('.', name)
    const failures = assertionResults.filter((test) => test.status === 'failed')
    // A file that fails to load, or fails in a hook, has no failed test of its own.
    if (status === 'failed' && failures.length === 0) fail(`${path}: ${message}`)
    for (const { fullName, failureMessages } of failures) {
      fail(`${path}: ${fullName}`)
      const details = (failureMessages ?? []).join('\n').split('\n').slice(0, DETAIL_LINES)
      for (const line of details) console.log(`  ${line.slice(0, 500)}`)
    }
  }
}

/** @param {string} description */
function fail(description) {
  totals.failed++
  console.log(`failed: ${description}`)
}
