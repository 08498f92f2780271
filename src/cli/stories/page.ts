// The text that a demo scenario prints before and after its timeline: title, check results and commands to try.
import { isDeepStrictEqual } from 'node:util'
import { shellCommands } from './by-hand.ts'
import { rowLines } from './row.ts'
import type { Check, Story } from './story.ts'

export function openingLines({ name, summary }: Story): readonly string[] {
  return [
    `${name}: ${summary}`,
    'Three brokers and a controller run in this one process, on real sockets and files.',
    'The columns show the records in the files of each broker; * acts as leader, (...) is down.',
    '',
    ...rowLines('time', ['broker 1', 'broker 2', 'broker 3'], ''),
  ]
}

export function checkPasses({ seen, expected }: Check): boolean {
  return isDeepStrictEqual(seen, expected)
}

export function closingLines({ name, byHand }: Story, checks: readonly Check[]): readonly string[] {
  return [
    '',
    checks.every(checkPasses) ? 'Verdict: it holds.' : 'Verdict: it does NOT hold.',
    ...checks.map(checkLine),
    '',
    `Try it by hand: ${byHand.purpose}`,
    ...shellCommands(name, byHand).map((command) => `  ${command}`),
  ]
}

function checkLine(check: Check): string {
  if (checkPasses(check)) return `  ok  ${check.claim}`
  return `  NO  ${check.claim} Expected ${JSON.stringify(check.expected)}, saw ${JSON.stringify(check.seen)}.`
}
