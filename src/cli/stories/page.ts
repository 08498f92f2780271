// The text that a demo scenario prints before and after its timeline: title, check results and commands to try.
import { isDeepStrictEqual } from 'node:util'
import { shellCommands } from './by-hand.ts'
import { formatTimelineRow } from './row.ts'
import type { DemoAssertion, DemoScenario } from './story.ts'

export function scenarioIntroLines({ name, summary }: DemoScenario): readonly string[] {
  return [
    `${name}: ${summary}`,
    'Three brokers and a controller run in this one process, on real sockets and files.',
    'The columns show the records in the files of each broker; * acts as leader, (...) is down.',
    '',
    ...formatTimelineRow('time', ['broker 1', 'broker 2', 'broker 3'], ''),
  ]
}

export function assertionPasses({ seen, expected }: DemoAssertion): boolean {
  return isDeepStrictEqual(seen, expected)
}

export function scenarioResultLines(
  { name, manualSteps }: DemoScenario,
  checks: readonly DemoAssertion[],
): readonly string[] {
  return [
    '',
    checks.every(assertionPasses) ? 'Verdict: it holds.' : 'Verdict: it does NOT hold.',
    ...checks.map(formatAssertion),
    '',
    `Try it by hand: ${manualSteps.purpose}`,
    ...shellCommands(name, manualSteps).map((command) => `  ${command}`),
  ]
}

function formatAssertion(check: DemoAssertion): string {
  if (assertionPasses(check)) return `  ok  ${check.claim}`
  return `  NO  ${check.claim} Expected ${JSON.stringify(check.expected)}, saw ${JSON.stringify(check.seen)}.`
}
