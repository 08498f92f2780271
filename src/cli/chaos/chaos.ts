// `vltava chaos run` puts a cluster of real processes under load and faults, and checks what its clients observed. This file has the
// command and its options.
import { existsSync, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import type { Command } from 'commander'
import { formatCount, plural } from '../../base/display.ts'
import { silentLog } from '../../base/log.ts'
import { splitList } from '../../base/parsing.ts'
import { isNodeSetting } from '../../core/metadata/settings/node-settings.ts'
import { expandTilde } from '../../server/config.ts'
import { createNodeEnvironment } from '../../server/node-environment.ts'
import { unknownSettingMessage } from '../../server/setting-names.ts'
import { FAULT_ALIASES } from '../../testing/cluster/faults.ts'
import { removeTree } from '../local/cluster-directory.ts'
import { LocalCluster } from '../local/local-cluster.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { formatColumns, painter } from '../terminal/output.ts'
import { ProgressLine } from '../terminal/progress.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'
import { printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'
import { parseDuration, parseInteger, parseOptionalInteger, parsePair } from '../terminal/text-options.ts'
import { CHAOS_FAULT_NAMES, type ChaosFaultName, FAULTS } from './chaos-faults.ts'
import {
  ChaosStatistics,
  chaosExitCode,
  hasChaosRunPassed,
  reportAsJson,
  reportAsText,
} from './chaos-report.ts'
import { type ChaosOptions, type ChaosRunOptions, runChaos } from './chaos-run.ts'

/** Messages are padded to this width to overwrite the progress line. */
const PROGRESS_LINE_COLUMNS = 100

const HOUR_MS = 3_600_000

/** Settings that the chaos run assigns to each node, and that --set may not override. */
const RESERVED_SETTINGS: readonly string[] = [
  'node.id',
  'log.dir',
  'listener.host',
  'listener.port',
  'advertised.url',
  'listeners',
  'controller.quorum.voters',
  'process.roles',
]

export interface RawChaosOptions {
  readonly duration: string
  readonly interval: string
  readonly faults: string
  readonly seed?: string
  readonly brokers: string
  readonly partitions: string
  readonly producers: string
  readonly consumers: string
  readonly set: readonly string[]
  readonly history?: string
  readonly dataDir?: string
  readonly keep?: boolean
  readonly json?: boolean
}

export function addChaosCommands(group: Command, run: RunAction): void {
  group
    .command('run')
    .description('start a local cluster, produce and consume while injecting faults, and verify the history')
    .option('--duration <time>', 'how long faults are injected, such as 500ms, 60s, 2m or 1h', '60s')
    .option('--faults <names>', 'the faults to inject, comma-separated, or all', 'all')
    .option('--interval <time>', 'mean time between the starts of two faults', '3s')
    .option('--seed <number>', 'the seed of the fault schedule (default: a random seed, which is printed)')
    .option('--brokers <count>', 'how many nodes, 1 to 9', '3')
    .option('--partitions <count>', 'how many partitions, 1 to 64', '4')
    .option('--producers <count>', 'how many producers, 1 to 64', '3')
    .option('--consumers <count>', 'how many consumers, 0 to 64', '2')
    .option('--set <name=value>', 'a setting of all nodes; may be repeated', collectRepeatedOption, [])
    .option('--history <file>', 'the file for the history, which is kept (default: ./chaos-<seed>.jsonl)')
    .option(
      '--data-dir <directory>',
      'the directory for the nodes, which is kept (default: a temporary directory)',
    )
    .option('--keep', 'keep the temporary directory even after a clean run')
    .option('--json', 'print the result as one JSON object')
    .addHelpText('after', () => `\n${helpText()}\n`)
    .addHelpText('after', examples('vltava chaos run --duration 2m --faults kill,partition --seed 7'))
    .action(run(chaos))
}

function helpText(): string {
  const faults = formatColumns(Object.entries(FAULTS).map(([name, what]) => [`  ${name}`, what]))
  return `Faults:
${faults}

--faults also accepts the names of vltava/testing: break for reset, slow-link for slow.
Windows has no SIGSTOP, so pause and pause-kill are not available there.

The exit code is 0 only if the run was clean: nothing acknowledged was lost, nothing was read that was not written, order
and offsets were kept, all replicas came back with the same bytes, all partitions took records again, and no node
crashed or reported an error. No log may contain a record twice.

The seed reproduces the schedule of the faults, not how it interleaves with the cluster.
"vltava verify <file>" checks the history again.`
}

/** Makes a path option absolute; null if it is missing or blank. */
function resolvePathOption(path: string | undefined, option: string): string | null {
  return path === undefined || path.trim() === '' ? null : resolve(expandTilde(path, option))
}

async function chaos(given: RawChaosOptions, terminal: Terminal): Promise<number> {
  const options = parseChaosOptions(given)
  const seed = options.seed ?? createNodeEnvironment(silentLog).random.u32()
  const givenDir = resolvePathOption(given.dataDir, '--data-dir')
  if (givenDir !== null && LocalCluster.exists(givenDir)) {
    throw new UsageError(`--data-dir: there is a cluster in ${givenDir} already; name another directory`)
  }
  const historyFile = resolvePathOption(given.history, '--history') ?? resolve(`chaos-${seed}.jsonl`)
  const dataDir = givenDir ?? mkdtempSync(join(tmpdir(), 'vltava-chaos-'))
  let keepsDataDir = true
  try {
    const report = await runWithProgress({ options, seed, dataDir, historyFile, terminal })
    if (given.json === true) terminal.stdout.write(`${JSON.stringify(reportAsJson(report))}\n`)
    else terminal.stdout.write(reportAsText(report, painter(terminal)))
    keepsDataDir =
      givenDir !== null || given.keep === true || !(hasChaosRunPassed(report) || report.isInterrupted)
    return chaosExitCode(report)
  } finally {
    if (keepsDataDir) printToStderr(terminal, `The data and the logs of the nodes are in ${dataDir}`)
    else removeTree(dataDir)
    if (existsSync(historyFile)) {
      printToStderr(terminal, `The history is in ${historyFile}`)
      printToStderr(terminal, `Judge it again with: vltava verify ${historyFile}`)
    }
  }
}

async function runWithProgress(
  run: Omit<ChaosRunOptions, 'signal' | 'announce' | 'statistics'> & { readonly terminal: Terminal },
): ReturnType<typeof runChaos> {
  const { options, seed, terminal } = run
  const statistics = new ChaosStatistics()
  const startMs = performance.now()
  const elapsed = (): string => `${((performance.now() - startMs) / 1_000).toFixed(2).padStart(6)} s`
  const announce = (text: string): void => {
    const line = `${elapsed()}  ${text}`
    printToStderr(terminal, terminal.isErrorTty ? `\r${line.padEnd(PROGRESS_LINE_COLUMNS)}` : line)
  }
  announce(`seed ${seed}: ${options.faults.join(', ')}, ${plural(options.brokers, 'node')}`)
  const progress = new ProgressLine(terminal, () => {
    const { acknowledged, indefinite, failed, read } = statistics
    return `${elapsed()}  ${formatCount(acknowledged)} acknowledged, ${formatCount(indefinite)} indefinite, ${formatCount(failed)} failed, ${formatCount(read)} read`
  })
  try {
    return await runChaos({ ...run, signal: terminal.interrupted, announce, statistics })
  } finally {
    progress.end()
  }
}

export function parseChaosOptions(given: RawChaosOptions): ChaosOptions {
  const integer = (
    name: 'brokers' | 'partitions' | 'producers' | 'consumers',
    range: { readonly min: number; readonly max: number },
  ): number => parseInteger(given[name], { option: `--${name}`, ...range })
  return {
    durationMs: parseDuration(given.duration, { option: '--duration', minMs: 1_000, maxMs: 24 * HOUR_MS }),
    intervalMs: parseDuration(given.interval, { option: '--interval', minMs: 100, maxMs: HOUR_MS }),
    faults: parseFaults(given.faults),
    seed: parseOptionalInteger(given.seed, { option: '--seed', min: 0, max: 2 ** 32 - 1 }),
    brokers: integer('brokers', { min: 1, max: 9 }),
    partitions: integer('partitions', { min: 1, max: 64 }),
    producers: integer('producers', { min: 1, max: 64 }),
    consumers: integer('consumers', { min: 0, max: 64 }),
    settings: parseSettings(given.set),
  }
}

/** These faults need SIGSTOP, which Windows does not have. */
const PAUSING_FAULTS: readonly string[] = ['pause', 'pause-kill']

export function parseFaults(
  text: string,
  platform: NodeJS.Platform = process.platform,
): readonly ChaosFaultName[] {
  const aliases = new Map<string, string>(Object.entries(FAULT_ALIASES))
  const names = new Set(splitList(text).map((name) => aliases.get(name) ?? name))
  const unsupported = platform === 'win32' ? PAUSING_FAULTS : []
  const refused = unsupported.find((name) => names.has(name))
  if (refused !== undefined)
    throw new UsageError(`--faults: ${refused} needs SIGSTOP, which Windows lacks; leave it out, or use WSL`)
  if (names.has('all')) return CHAOS_FAULT_NAMES.filter((name) => !unsupported.includes(name))
  for (const name of names.size === 0 ? [''] : names) {
    if ((CHAOS_FAULT_NAMES as readonly string[]).includes(name)) continue
    throw new UsageError(
      `--faults: there is no fault ${JSON.stringify(name)}; there are ${CHAOS_FAULT_NAMES.join(', ')}, and all`,
    )
  }
  return CHAOS_FAULT_NAMES.filter((name) => names.has(name))
}

function parseSettings(pairs: readonly string[]): Readonly<Record<string, string>> {
  const settings = pairs.map((pair) => parsePair(pair, '--set'))
  for (const { name } of settings) {
    if (RESERVED_SETTINGS.includes(name)) {
      throw new UsageError(`--set: ${name} is given to each node by the run itself`)
    }
    if (!isNodeSetting(name)) {
      throw new UsageError(`--set: ${unknownSettingMessage(name)}; "vltava serve --help" lists them`)
    }
  }
  return Object.fromEntries(settings.map(({ name, value }) => [name, value]))
}
