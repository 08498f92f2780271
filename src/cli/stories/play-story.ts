import { setTimeout as delay } from 'node:timers/promises'
import { VltavaError } from '../../model/errors.ts'
import { formatSeconds } from '../terminal/output.ts'
import { EXIT, type Terminal } from '../terminal/terminal.ts'
import { assertionPasses, scenarioIntroLines, scenarioResultLines } from './page.ts'
import { DemoScenarioCluster } from './stage.ts'
import type { DemoScenario } from './story.ts'

/** Guards against hangs. A demo scenario takes a few seconds, but much longer on an overloaded machine. */
const SCENARIO_TIMEOUT_MS = 120_000

export async function runDemoScenario(
  story: DemoScenario,
  terminal: Terminal,
  timeoutMs: number = SCENARIO_TIMEOUT_MS,
): Promise<number> {
  // Ignore a second Ctrl-C: the cleanup is short, and interrupting it would leave files behind.
  terminal.requireGracefulStop(() => {})
  const print = (lines: readonly string[]): void => void terminal.stdout.write(`${lines.join('\n')}\n`)
  print(scenarioIntroLines(story))
  const stage = await DemoScenarioCluster.open(story.settings ?? {}, print)
  try {
    terminal.interrupted.throwIfAborted()
    const deadline = delay(timeoutMs, null, { signal: terminal.interrupted, ref: false })
    const checks = await Promise.race([story.play(stage), deadline])
    if (checks === null) {
      const detail = `The story did not end within ${formatSeconds(timeoutMs)}: it waited until ${stage.awaitedCondition ?? 'a broker answers'}.`
      throw new VltavaError('REQUEST_TIMED_OUT', detail)
    }
    print(scenarioResultLines(story, checks))
    return checks.every(assertionPasses) ? EXIT.done : EXIT.failed
  } finally {
    await stage.close()
  }
}
