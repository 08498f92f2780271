// vltava demo: kills the leader of a three-process cluster under load and checks that no acknowledged record is lost. With an
// argument it runs a "story" instead: one of the narrated failure scenarios in stories/.
import { createReadStream, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Argument, type Command, Option } from 'commander'
import { formatByteSize, formatCount, plural } from '../base/display.ts'
import { createClient } from '../client/node.ts'
import { packageFile } from '../server/package-files.ts'
import { type DemoResult, runFailoverDemo } from './demo-story.ts'
import { removeTree } from './local/cluster-directory.ts'
import { LocalCluster } from './local/local-cluster.ts'
import { freePorts } from './local/ports.ts'
import { stripBom } from './records/input-text.ts'
import { RecordSplitter } from './records/record-splitter.ts'
import { DEMO_SCENARIOS, findScenarioByName, formatScenarioList } from './stories/catalog.ts'
import type { DemoScenario } from './stories/stage.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { formatSeconds } from './terminal/output.ts'
import { EXIT, printToStderr, type Terminal, UsageError } from './terminal/terminal.ts'

const BROKER_COUNT = 3
const READY_TIMEOUT_MS = 60_000
const STOP_TIMEOUT_MS = 10_000
const RECORD_MAX_BYTES = 1 << 20

interface DemoOptions {
  readonly file?: string
  readonly json?: boolean
  readonly keep?: boolean
  readonly list?: boolean
}

export function addDemoCommand(command: Command, run: RunAction): void {
  // Commander's choices() feeds help and completion; argParser() replaces its validation to suggest the closest name.
  const story = new Argument('[story]', 'the story to play instead of the default demo')
    .choices(DEMO_SCENARIOS.map(({ name }) => name))
    .argParser(findScenarioByName)
  command
    .addArgument(story)
    .addOption(new Option('--list', 'list the stories').conflicts(['file', 'json', 'keep']))
    .option(
      '-f, --file <file>',
      'stream the lines of this file instead of the text that comes with the package',
    )
    .option('--json', 'print the result as one JSON object')
    .option('--keep', 'keep the data directory')
    .addHelpText('after', examples('vltava demo', 'vltava demo split-brain'))
    .action(run(runDemoCommand))
}

async function runDemoCommand(
  scenario: DemoScenario | undefined,
  options: DemoOptions,
  terminal: Terminal,
): Promise<number> {
  if (scenario === undefined) {
    if (options.list !== true) return demo(options, terminal)
    terminal.stdout.write(formatScenarioList())
    return EXIT.done
  }
  const [option] = Object.keys(options)
  if (option !== undefined)
    throw new UsageError(`a story takes no options; leave out --${option} or ${scenario.name}`)
  // Imported lazily, because only the named demo scenarios run brokers inside this process.
  const { runDemoScenario } = await import('./stories/play-story.ts')
  return runDemoScenario(scenario, terminal)
}

/** The input is held in memory and sent repeatedly, so only the start of a large file is read. */
const INPUT_LINES_MAX = 500_000
const INPUT_MAX_BYTES = 64 * 1024 * 1024

/** Reads the input lines the same way as `produce --file`. */
export async function readLines(file: string | undefined): Promise<readonly Uint8Array[]> {
  const path = file ?? packageFile('docs/demo-text.txt')
  const lines: Uint8Array[] = []
  const splitter = new RecordSplitter(new Uint8Array([10]), RECORD_MAX_BYTES)
  const take = (line: Uint8Array | null | undefined): void => {
    if (line === null)
      throw new UsageError(`--file: ${String(path)} has a line of more than ${RECORD_MAX_BYTES} bytes`)
    if (line !== undefined) lines.push(line)
  }
  const onTruncated = (problem: Error): never => {
    throw problem
  }
  try {
    const text = stripBom(createReadStream(path), { convertCrlf: true, onTruncated })
    let readBytes = 0
    for await (const chunk of text) {
      splitter.push(chunk, take)
      readBytes += chunk.length
      if (lines.length < INPUT_LINES_MAX && readBytes < INPUT_MAX_BYTES) continue
      // No complete line within the byte limit means that the first line is too long.
      if (lines.length === 0) take(null)
      return lines
    }
  } catch (error) {
    throw error instanceof UsageError ? error : new UsageError(`--file: ${(error as Error).message}`)
  }
  take(splitter.end())
  if (lines.length === 0) throw new UsageError(`--file: ${String(path)} is empty`)
  return lines
}

async function demo(options: DemoOptions, terminal: Terminal): Promise<number> {
  const sampleRecordValues = await readLines(options.file)
  const dataDir = mkdtempSync(join(tmpdir(), 'vltava-demo-'))
  const cluster = LocalCluster.create({
    dataDir,
    brokers: BROKER_COUNT,
    ports: await freePorts(BROKER_COUNT),
  })
  // The brokers are child processes, which would otherwise outlive an abrupt exit.
  const cancelKillAtExit = cluster.killAtExit()
  const startMs = performance.now()
  const narrate = (text: string): void =>
    printToStderr(terminal, `${((performance.now() - startMs) / 1_000).toFixed(2).padStart(6)} s  ${text}`)
  try {
    for (const node of cluster.nodes) cluster.start(node.id)
    await cluster.whenReady(READY_TIMEOUT_MS, terminal.interrupted)
    narrate(`${plural(BROKER_COUNT, 'broker')} up, each a process of its own: ${cluster.bootstrap}`)
    const client = createClient({ bootstrap: cluster.bootstrap, log: null })
    try {
      const result = await runFailoverDemo({
        client,
        cluster,
        sampleRecordValues,
        narrate,
        signal: terminal.interrupted,
      })
      terminal.stdout.write(`${options.json === true ? JSON.stringify(result) : reportText(result)}\n`)
      const violations = result.lost + result.duplicates + result.reordered + result.group.lost
      return violations === 0 ? EXIT.done : EXIT.failed
    } finally {
      await client.close()
    }
  } finally {
    await cluster.stop(STOP_TIMEOUT_MS)
    cancelKillAtExit()
    if (options.keep === true) printToStderr(terminal, `The data is in ${dataDir}`)
    else removeTree(dataDir)
  }
}

function reportText(result: DemoResult): string {
  const { group } = result
  const lines = [
    '',
    `acknowledged       ${formatCount(result.acknowledged)} records, ${formatByteSize(result.bytes)} in ${formatSeconds(result.streamMs)}`,
    `lost               ${formatCount(result.lost)} acknowledged records that could not be read back${result.lost === 0 ? '' : '  <- a bug'}`,
    `duplicates         ${formatCount(result.duplicates)}`,
    `out of order       ${formatCount(result.reordered)}`,
    `not acknowledged   ${formatCount(result.failed)}`,
    `leader             broker ${result.leaderBefore} was killed, broker ${result.leaderAfter} took over`,
    `longest gap        ${formatSeconds(result.longestGapMs)} without an acknowledgement`,
    `killed broker      back in the in-sync set ${formatSeconds(result.rejoinMs)} after its restart`,
    `consumer group     processed ${formatCount(group.processed)} records, missed ${formatCount(group.lost)}${group.lost === 0 ? '' : '  <- a bug'}`,
    `killed worker      ${group.takeoverMs === null ? 'had finished' : `replaced after ${formatSeconds(group.takeoverMs)}`}; ${plural(group.repeated, 'record')} since its last commit came again`,
    '',
  ]
  return lines.join('\n')
}
