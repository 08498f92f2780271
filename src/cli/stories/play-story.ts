// Runs one scenario of `vltava demo <story>` on an in-process cluster. It prints the narrated timeline, whether each of the scenario's
// claims held, and the commands to reproduce it by hand.
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { VltavaError } from '../../model/errors.ts'
import { formatSeconds } from '../terminal/output.ts'
import { EXIT, type Terminal } from '../terminal/terminal.ts'
import {
  type DemoAssertion,
  type DemoScenario,
  DemoScenarioCluster,
  type DemoTimeline,
  formatTimelineRow,
} from './stage.ts'

/** Guards against hangs. A demo scenario takes a few seconds, but much longer on an overloaded machine. */
const SCENARIO_TIMEOUT_MS = 120_000

const BROKER_LOGS: DemoTimeline = {
  legend: [
    'Three brokers and a controller run in this one process, on real sockets and files.',
    'The columns show the records in the files of each broker; * acts as leader, (...) is down.',
  ],
  columns: ['broker 1', 'broker 2', 'broker 3'],
}

export async function runDemoScenario(
  scenario: DemoScenario,
  terminal: Terminal,
  timeoutMs: number = SCENARIO_TIMEOUT_MS,
): Promise<number> {
  // Ignore a second Ctrl-C: the cleanup is short, and interrupting it would leave files behind.
  terminal.requireGracefulStop(() => {})
  const print = (lines: readonly string[]): void => void terminal.stdout.write(`${lines.join('\n')}\n`)
  print(scenarioIntroLines(scenario))
  const stage = await DemoScenarioCluster.open(scenario, print)
  try {
    terminal.interrupted.throwIfAborted()
    const deadline = delay(timeoutMs, null, { signal: terminal.interrupted, ref: false })
    const checks = await Promise.race([scenario.run(stage), deadline])
    if (checks === null) {
      const detail = `The story did not end within ${formatSeconds(timeoutMs)}: it waited until ${stage.awaitedCondition ?? 'a broker answers'}.`
      throw new VltavaError('REQUEST_TIMED_OUT', detail)
    }
    print(scenarioResultLines(scenario, checks))
    return checks.every(assertionPasses) ? EXIT.done : EXIT.failed
  } finally {
    await stage.close()
  }
}

function scenarioIntroLines({ name, summary, timeline = BROKER_LOGS }: DemoScenario): readonly string[] {
  return [`${name}: ${summary}`, ...timeline.legend, '', ...formatTimelineRow('time', timeline.columns, '')]
}

function assertionPasses({ actual, expected }: DemoAssertion): boolean {
  return isDeepStrictEqual(actual, expected)
}

function scenarioResultLines(
  { name, manualSteps }: DemoScenario,
  checks: readonly DemoAssertion[],
): readonly string[] {
  return [
    '',
    checks.every(assertionPasses) ? 'Verdict: it holds.' : 'Verdict: it does NOT hold.',
    ...checks.map(formatAssertion),
    '',
    `Try it by hand${process.platform === 'win32' ? ', in a POSIX shell such as that of WSL' : ''}: ${manualSteps.purpose}`,
    ...shellCommands(name, manualSteps).map((command) => `  ${command}`),
  ]
}

function formatAssertion(check: DemoAssertion): string {
  if (assertionPasses(check)) return `  ok  ${check.claim}`
  return `  NO  ${check.claim} Expected ${JSON.stringify(check.expected)}, saw ${JSON.stringify(check.actual)}.`
}

/** Starts a local cluster without preferred leader rebalancing, which would soon undo a manual election. */
const START_CLUSTER_COMMAND = 'vltava cluster up -d --set leader.imbalance.check.interval.seconds=0'

/** The commands that reproduce a story by hand. They contain no comments, because interactive zsh treats # as an argument. */
export function shellCommands(
  topic: string,
  { commands, topicOptions }: DemoScenario['manualSteps'],
): readonly string[] {
  const create = `vltava topic create ${topic} --if-not-exists ${topicOptions ?? ''}`.trimEnd()
  return [START_CLUSTER_COMMAND, create, ...commands, 'vltava cluster down']
}
