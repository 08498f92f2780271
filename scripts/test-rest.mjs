// Runs what `npm run check` and `npm test` do not, on the build that they left in dist/. All steps run even if one fails.
// Arguments are passed on to Vitest.
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { delimiter, dirname } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'

const checkout = fileURLToPath(new URL('..', import.meta.url))
const results = []

/**
 * Node 24 needs much less CPU time for code that runs only for seconds. The end-to-end tests, the demo, the benchmarks and the engines
 * stay on this Node, which in CI is the oldest supported one.
 */
const node24 = execFileSync('npx', ['-y', '-p', 'node@24', '-c', 'node -p process.execPath'], {
  cwd: checkout,
  encoding: 'utf8',
})
const ON_NODE_24 = { env: { PATH: `${dirname(node24.trim())}${delimiter}${process.env.PATH}` } }

/** Runs a shell command and records its outcome. Steps overlap, so their CPU time says more than their duration. */
async function step(name, command, { niceness = 0, args = [], env = {} } = {}) {
  console.log(`\n== ${name}`)
  const startMs = performance.now()
  const script = `{ ${command}; } 3>&-; status=$?; times >&3; exit $status`
  const child = spawn('nice', ['-n', String(niceness), 'sh', '-c', script, 'sh', ...args], {
    cwd: checkout,
    env: { ...process.env, ...env },
    stdio: ['inherit', 'inherit', 'inherit', 'pipe'],
  })
  const [code, times] = await Promise.all([
    new Promise((resolve, reject) => child.on('close', resolve).on('error', reject)),
    text(child.stdio[3]),
  ])
  const cpuSeconds = [...times.matchAll(/(\d+)m(\d+)/g)].reduce(
    (sum, [, m, s]) => sum + 60 * m + Number(s),
    0,
  )
  const seconds = Math.round((performance.now() - startMs) / 1_000)
  results.push({ name, passed: code === 0, seconds, cpuSeconds })
}

/** Passes on the arguments of this script, with a report file of the step's own. */
function vitestStep(name, reportSuffix, selection, options = {}) {
  const args = process.argv
    .slice(2)
    .map((arg) => arg.replace(/^(--outputFile.*)\.json$/, `$1-${reportSuffix}.json`))
  return step(name, `vitest run ${selection} "$@"`, { ...options, args })
}

async function buildSteps() {
  await step('compile the simulation', 'npm run --silent build:simulation')
  await step('package lint', 'npm run --silent lint:package', ON_NODE_24)
  // Node 20 has no zstd.
  await step(
    'native zstd',
    'vitest run test/platform/node-zstd.test.ts test/platform/node-compressors.test.ts',
    ON_NODE_24,
  )
}

/** These only compute, so they can take whatever CPU the other steps leave idle while they wait for real processes. */
async function computingSteps() {
  const options = { ...ON_NODE_24, niceness: 10 }
  await step('mutants', 'node dist-simulation/test/simulation/mutants/run-mutants.js', options)
  await step('simulation', 'node dist-simulation/test/simulation/main.js --ci', options)
}

/** Their brokers have short timeouts, so nothing else of normal priority runs beside them. */
async function timingSensitiveSteps() {
  await vitestStep('end-to-end tests', 'end-to-end', '--project slow-end-to-end')
  await step('demo', 'node bin/vltava.cjs demo')
  await step('benchmarks', 'npm run --silent build:benchmarks && node dist-benchmarks/main.js --small')
  await vitestStep('deployment', 'deploy', '--project slow-deploy', ON_NODE_24)
}

/** Their brokers have timeouts that allow for a busy machine. */
async function kafkaSteps() {
  // `npm run test:engines` also runs Connect, Debezium and Flink.
  const engines = ['migration', 'mirror-maker', 'streams'].map((name) => `test/engines/${name}.test.ts`)
  if (process.env.REQUIRE_JAVA !== undefined || spawnSync('mvn', ['--version']).status === 0)
    await vitestStep(
      "Kafka's engines",
      'engines',
      `--project slow-engines --no-file-parallelism ${engines.join(' ')}`,
    )
  else console.log("\nSkipped Kafka's engines: they need a JDK 17 and Maven.")
  await step(
    "Kafka's clients",
    'npm run --silent build:clients && node dist-clients/main.js --records 20000',
    ON_NODE_24,
  )
}

await buildSteps()
// They keep every core busy themselves.
await vitestStep('slow tests', 'tests', '--project "slow:*"', ON_NODE_24)
const computing = computingSteps()
await timingSensitiveSteps()
await Promise.all([
  computing,
  kafkaSteps(),
  // A rebuild would delete dist/ under the other steps.
  step('package installs', 'VLTAVA_SKIP_BUILD=1 node scripts/try-package.mjs 20 22 bun', ON_NODE_24),
])

console.log()
for (const { name, passed, seconds, cpuSeconds } of results)
  console.log(`${passed ? 'ok    ' : 'FAILED'}  ${name} (${seconds} s, ${cpuSeconds} s of CPU)`)
process.exitCode = results.every(({ passed }) => passed) ? 0 : 1
