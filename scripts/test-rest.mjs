// Runs every check that `npm test` does not, on the build that `npm test` left in dist/. All steps run even if one fails.
// Arguments are passed on to Vitest.
import { spawn, spawnSync } from 'node:child_process'
import { setPriority } from 'node:os'
import { fileURLToPath } from 'node:url'

const checkout = fileURLToPath(new URL('..', import.meta.url))
const results = []

/** Runs a shell command and records its outcome. */
async function step(name, command, { niceness = 0, args = [] } = {}) {
  console.log(`\n== ${name}`)
  const startMs = performance.now()
  const child = spawn('sh', ['-c', command, 'sh', ...args], { cwd: checkout, stdio: 'inherit' })
  if (niceness !== 0) setPriority(child.pid, niceness)
  const code = await new Promise((resolve, reject) => child.on('close', resolve).on('error', reject))
  results.push({ name, passed: code === 0, seconds: Math.round((performance.now() - startMs) / 1_000) })
}

/** The arguments of this script, with a report file that does not overwrite that of the slow tests. */
function vitestArgs(suffix) {
  return process.argv.slice(2).map((arg) => arg.replace(/^(--outputFile.*)\.json$/, `$1-${suffix}.json`))
}

await step('compile the simulation', 'npm run --silent build:simulation')
// The simulation runs on virtual time, so it can take whatever CPU the other steps leave idle while they wait for real processes.
const simulation = step('simulation', 'exec node dist-simulation/test/simulation/main.js --ci', {
  niceness: 10,
})

await step('lint', 'npm run --silent lint')
await step('types', 'npm run --silent typecheck')
await step('slow tests', 'vitest run --project "slow:*" "$@"', { args: process.argv.slice(2) })
await step('deployment', 'vitest run --project slow-deploy "$@"', { args: vitestArgs('deploy') })
// `npm run test:engines` also runs Connect, Debezium and Flink.
const engines = ['migration', 'mirror-maker', 'streams'].map((name) => `test/engines/${name}.test.ts`)
if (process.env.REQUIRE_JAVA !== undefined || spawnSync('mvn', ['--version']).status === 0)
  await step("Kafka's engines", 'vitest run --project slow-engines --no-file-parallelism "$@"', {
    args: [...vitestArgs('engines'), ...engines],
  })
else console.log("\nSkipped Kafka's engines: they need a JDK 17 and Maven.")
await step('demo', 'node bin/vltava.cjs demo')
await step('benchmarks', 'npm run --silent build:benchmarks && node dist-benchmarks/main.js --small')
// Node 20 has no zstd.
await step(
  'native zstd',
  'npx -y -p node@24 -c "node node_modules/vitest/vitest.mjs run test/platform/node-zstd.test.ts test/platform/node-compressors.test.ts"',
)
await step(
  "Kafka's clients",
  'npm run --silent build:clients && npx -y -p node@24 -c "node dist-clients/main.js"',
)
await step('package lint', 'npm run --silent lint:package')
// Packing rebuilds dist/, so no step that uses dist/ may run beside this one.
await step('package installs', 'npm run --silent try-package')
await step('mutants', 'node dist-simulation/test/simulation/mutants/run-mutants.js')
await simulation

console.log()
for (const { name, passed, seconds } of results)
  console.log(`${passed ? 'ok    ' : 'FAILED'}  ${name} (${seconds} s)`)
process.exitCode = results.every(({ passed }) => passed) ? 0 : 1
