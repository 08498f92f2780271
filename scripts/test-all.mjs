// Runs every check, or the parts that are named. A failed build or `check` ends the run; after other failures the rest still runs.
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { findEngine, NO_ENGINE } from './container-engine.mjs'
import { provideTools, TOOL_ENV } from './test-tools.mjs'

const SIMULATION = 'node dist-simulation/test/simulation'
const CLIENTS = 'npm run --silent build:clients && node dist-clients/main.js --records 20000'
// A rebuild would delete dist/ under the other parts.
const INSTALLS = 'VLTAVA_SKIP_BUILD=1 node scripts/try-package.mjs'

/**
 * A part has a shell `command`, or the arguments of `vitest`. It runs on Node 24, which needs much less CPU time for code that runs
 * only for seconds, unless it stays `onThisNode`, which in CI is the oldest supported one. `landing` puts it into .ci/run, with the
 * fields that differ there.
 * @typedef {object} Part
 * @property {string} [command]
 * @property {string} [vitest]
 * @property {boolean} [onThisNode]
 * @property {import('./test-tools.mjs').ToolName[]} [needs]
 * @property {boolean} [needsContainers]
 * @property {Part} [landing]
 */

/** @type {Record<string, Part>} */
const PARTS = {
  check: { command: 'npm run check', onThisNode: true },
  quick: { command: 'npm test', onThisNode: true },
  'package-lint': { command: 'npm run --silent lint:package' },
  workflows: { command: 'PATH="$WORKFLOW_TOOLS:$PATH" actionlint', needs: ['actionlint'] },
  // Node 20 has no zstd.
  zstd: { command: 'vitest run node-zstd.test node-codecs.test node-compressors.test', landing: {} },
  slow: {
    vitest: '--project "slow:*"',
    needs: ['chromium', 'minio', 'nginx', 'postgres', 'shells'],
    landing: {},
  },
  'end-to-end': {
    vitest: '--project slow-end-to-end',
    needs: ['go', 'minio'],
    onThisNode: true,
    landing: { onThisNode: false },
  },
  released: { vitest: '--project slow-released --no-file-parallelism', needs: ['chromium', 'postgres'] },
  site: {
    command: 'npm run --silent docs:build && vitest run --project slow-site',
    needs: ['chromium'],
    landing: {},
  },
  demo: { command: 'node bin/vltava.cjs demo', onThisNode: true, landing: {} },
  benchmarks: {
    command: 'npm run --silent build:benchmarks && node dist-benchmarks/main.js --small',
    needs: ['chromium', 'minio'],
    onThisNode: true,
  },
  deployment: {
    vitest: '--project slow-deploy',
    needs: ['curl', 'deploy-tools', 'ip', 'openssl', 'strace', 'systemd-analyze'],
    needsContainers: true,
  },
  // `npm run test:engines` also runs Connect, Debezium and Flink.
  engines: {
    vitest:
      '--project slow-engines --no-file-parallelism /migration.test /mirror-maker.test /streams.test /standby.test',
    needs: ['javac', 'kcat', 'mvn'],
    onThisNode: true,
  },
  clients: {
    command: CLIENTS,
    needs: ['go', 'javac', 'kcat', 'mvn', 'python3'],
    landing: { command: `${CLIENTS} kcat`, needs: ['kcat'] },
  },
  installs: {
    command: `${INSTALLS} 20 22 bun deno workerd`,
    landing: { command: `${INSTALLS} --tarball-only`, onThisNode: true },
  },
  mutants: { command: `${SIMULATION}/mutants/run-mutants.js` },
  simulation: {
    command: `${SIMULATION}/main.js --ci`,
    landing: { command: `${SIMULATION}/main.js --landing` },
  },
}

const USAGE = `npm run test:all -- [options] [<part>...]

Parts: ${Object.keys(PARTS).join(', ')}

  --landing      only what .ci/run adds to "npm run check" and "npm test", on the build that they left
  --tools-only   install the programs that the parts need, and run nothing
  --reports DIR  write Vitest's JSON reports there`

/**
 * @param {string} message
 * @param {number} status
 * @returns {never}
 */
function exitWith(message, status) {
  console[status === 0 ? 'log' : 'error'](message)
  process.exit(status)
}

function readArguments() {
  const flag = /** @type {const} */ ({ type: 'boolean' })
  const options = /** @type {const} */ ({
    landing: flag,
    'tools-only': flag,
    help: flag,
    reports: { type: 'string' },
  })
  try {
    const { values, positionals } = parseArgs({ options, allowPositionals: true })
    if (values.help) exitWith(USAGE, 0)
    const known = Object.keys(PARTS).filter((name) => !values.landing || PARTS[name]?.landing)
    const unknown = positionals.find((name) => !known.includes(name))
    if (unknown !== undefined)
      throw new Error(`There is no part "${unknown}"${values.landing ? ' in .ci/run' : ''}.`)
    return { ...values, names: positionals.length > 0 ? positionals : known }
  } catch (error) {
    return exitWith(`${error instanceof Error ? error.message : String(error)}\n\n${USAGE}`, 2)
  }
}

/**
 * Runs the selected ones of these parts in turn.
 * @param {string[]} names
 */
async function run(names, niceness = 0) {
  for (const name of names) {
    const part = selected.get(name)
    if (part !== undefined) results.push(await runPart(name, part, niceness))
  }
}

/**
 * Parts overlap, so their CPU time says more than their duration.
 * @param {string} name
 * @param {Part} part
 * @param {number} niceness
 */
async function runPart(name, part, niceness) {
  const { vitest, command = `vitest run ${vitest} --reporter=default "$@"`, onThisNode } = part
  const args =
    options.reports === undefined
      ? []
      : ['--reporter=json', `--outputFile.json=${join(options.reports, name)}.json`]
  console.log(`\n== ${name}`)
  const startMs = performance.now()
  const script = `{ ${command}; } 3>&-; status=$?; times >&3; exit $status`
  const child = spawn('nice', ['-n', String(niceness), 'sh', '-c', script, 'sh', ...args], {
    env: {
      ...process.env,
      ...TOOL_ENV,
      ...(options.landing && { SHORT_SWEEPS: '1' }),
      ...(onThisNode ? {} : node24Env),
    },
    stdio: ['inherit', 'inherit', 'inherit', 'pipe'],
  })
  const [code, times] = await Promise.all([
    new Promise((resolve, reject) => child.on('close', resolve).on('error', reject)),
    text(/** @type {import('node:stream').Readable} */ (child.stdio[3])),
  ])
  const cpuSeconds = [...times.matchAll(/(\d+)m(\d+)/g)].reduce(
    (sum, [, m, s]) => sum + 60 * Number(m) + Number(s),
    0,
  )
  return { name, passed: code === 0, seconds: Math.round((performance.now() - startMs) / 1_000), cpuSeconds }
}

/** Returns what this machine lacks to run the tests' containers, or null. */
function lackForContainers() {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'root on Linux, to create namespaces'
  return findEngine() === null ? NO_ENGINE : null
}

/** @param {string} script */
function build(script) {
  if (spawnSync('npm', ['run', '--silent', script], { stdio: 'inherit' }).status !== 0)
    exitWith(`"npm run ${script}" failed.`, 1)
}

function findNode24() {
  const args = ['-y', '-p', 'node@24', '-c', 'node -p process.execPath']
  const directory = dirname(execFileSync('npx', args, { encoding: 'utf8' }).trim())
  // The tests start hundreds of processes that load the same modules.
  const cache = mkdtempSync(join(tmpdir(), 'vltava-compile-cache-'))
  process.on('exit', () => rmSync(cache, { recursive: true, force: true }))
  return { PATH: `${directory}${delimiter}${process.env['PATH']}`, NODE_COMPILE_CACHE: cache }
}

process.chdir(fileURLToPath(new URL('..', import.meta.url)))
const options = readArguments()
const withContainers = options.names.filter((name) => PARTS[name]?.needsContainers)
const lack = withContainers.length > 0 ? lackForContainers() : null
const skipped = lack === null ? [] : withContainers
const selected = new Map(
  options.names
    .filter((name) => !skipped.includes(name))
    .map((name) => [name, { ...PARTS[name], ...(options.landing && PARTS[name]?.landing) }]),
)
if (selected.size === 0) exitWith(`Skipped ${skipped[0]}. It needs ${lack}.`, 1)
const missingTools = provideTools([...selected.values()].flatMap(({ needs = [] }) => needs))
if (missingTools !== null) exitWith(missingTools, 1)
if (options['tools-only']) process.exit(0)

const node24Env = findNode24()
/** @type {Awaited<ReturnType<typeof runPart>>[]} */
const results = []
await run(['check'])
if (results[0]?.passed === false) exitWith('"npm run check" failed, so no other part has run.', 1)
await run(['quick'])
if (results.length === 0 && !options.landing) build('build')
if (['slow', 'mutants', 'simulation'].some((name) => selected.has(name))) build('build:simulation')
// The slow tests keep every core busy themselves.
await run(['package-lint', 'workflows', 'zstd', 'slow', 'site'])
// These only compute, so they take whatever CPU the others leave idle while they wait for real processes.
const computing = run(['mutants', 'simulation'], 10)
// Their brokers have short timeouts, so nothing else of normal priority runs beside them.
await run(['end-to-end', 'released', 'demo', 'benchmarks', 'deployment'])
await Promise.all([computing, run(['engines', 'clients']), run(['installs'])])

console.log()
for (const { name, passed, seconds, cpuSeconds } of results)
  console.log(`${passed ? 'ok     ' : 'FAILED '} ${name} (${seconds} s, ${cpuSeconds} s of CPU)`)
for (const name of skipped) console.log(`skipped ${name}. It needs ${lack}.`)
const failed = results.flatMap(({ name, passed }) => (passed ? [] : name))
if (failed.length > 0)
  console.log(
    `\nTo repeat what failed: npm run test:all -- ${options.landing ? '--landing ' : ''}${failed.join(' ')}`,
  )
process.exitCode = failed.length === 0 ? 0 : 1
