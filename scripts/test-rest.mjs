// Runs every check that `npm test` does not, on the build that `npm test` left in dist/. All steps run even if one fails.
// Arguments are passed on to Vitest.
import { spawn, spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'

const checkout = fileURLToPath(new URL('..', import.meta.url))
const results = []

/** Runs a shell command and records its outcome. */
async function step(name, command, { niceness = 0, args = [] } = {}) {
  console.log(`\n== ${name}`)
  const startMs = performance.now()
  const child = spawn('nice', ['-n', String(niceness), 'sh', '-c', command, 'sh', ...args], {
    cwd: checkout,
    stdio: 'inherit',
  })
  const code = await new Promise((resolve, reject) => child.on('close', resolve).on('error', reject))
  results.push({ name, passed: code === 0, seconds: Math.round((performance.now() - startMs) / 1_000) })
}

/** The arguments of this script, with a report file that does not overwrite that of the slow tests. */
function vitestArgs(suffix) {
  return process.argv.slice(2).map((arg) => arg.replace(/^(--outputFile.*)\.json$/, `$1-${suffix}.json`))
}

/** These only compute, so they can take whatever CPU the other steps leave idle while they wait for real processes. */
async function computingSteps() {
  const options = { niceness: 10 }
  await step('mutants', 'node dist-simulation/test/simulation/mutants/run-mutants.js', options)
  await step('simulation', 'node dist-simulation/test/simulation/main.js --ci', options)
}

/** Their brokers have short timeouts, so nothing else of normal priority runs beside them. */
async function timingSensitiveSteps() {
  await step('slow tests', 'vitest run --project "slow:*" "$@"', { args: process.argv.slice(2) })
  await step('demo', 'node bin/vltava.cjs demo')
  await step('benchmarks', 'npm run --silent build:benchmarks && node dist-benchmarks/main.js --small')
  await step('deployment', 'vitest run --project slow-deploy "$@"', { args: vitestArgs('deploy') })
}

/** Their brokers have timeouts that allow for a busy machine. */
async function kafkaSteps() {
  // `npm run test:engines` also runs Connect, Debezium and Flink.
  const engines = ['migration', 'mirror-maker', 'streams'].map((name) => `test/engines/${name}.test.ts`)
  if (process.env.REQUIRE_JAVA !== undefined || spawnSync('mvn', ['--version']).status === 0)
    await step("Kafka's engines", 'vitest run --project slow-engines --no-file-parallelism "$@"', {
      args: [...vitestArgs('engines'), ...engines],
    })
  else console.log("\nSkipped Kafka's engines: they need a JDK 17 and Maven.")
  await step(
    "Kafka's clients",
    'npm run --silent build:clients && npx -y -p node@24 -c "node dist-clients/main.js --records 20000"',
  )
}

/** First, so that their failures appear early. */
async function sourceSteps() {
  await step('lint', 'npm run --silent lint')
  await step('types', 'npm run --silent typecheck')
}

/** Later steps run side by side and share what these leave: the compiled simulation, and Node 24 in npx's cache. */
async function preparingSteps() {
  await step('compile the simulation', 'npm run --silent build:simulation')
  await step('package lint', 'npm run --silent lint:package')
  // Node 20 has no zstd.
  await step(
    'native zstd',
    'npx -y -p node@24 -c "node node_modules/vitest/vitest.mjs run test/platform/node-zstd.test.ts test/platform/node-compressors.test.ts"',
  )
}

await Promise.all([sourceSteps(), preparingSteps()])
const computing = computingSteps()
await timingSensitiveSteps()
await Promise.all([
  computing,
  kafkaSteps(),
  // A rebuild would delete dist/ under the other steps.
  step('package installs', 'VLTAVA_SKIP_BUILD=1 npm run --silent try-package'),
])

console.log()
for (const { name, passed, seconds } of results)
  console.log(`${passed ? 'ok    ' : 'FAILED'}  ${name} (${seconds} s)`)
process.exitCode = results.every(({ passed }) => passed) ? 0 : 1
