import { setTimeout as delay } from 'node:timers/promises'
import { VltavaError } from '../../model/errors.ts'
import { seconds } from '../terminal/output.ts'
import { EXIT, type Terminal } from '../terminal/terminal.ts'
import { checkPasses, closingLines, openingLines } from './page.ts'
import { StoryCluster } from './stage.ts'
import type { Story } from './story.ts'

/** Guards against hangs. A demo scenario takes a few seconds, but much longer on an overloaded machine. */
const STORY_TIMEOUT_MS = 120_000

/** Runs a demo scenario and returns the exit code. @throws VltavaError if it fails or times out */
export async function playStory(
  story: Story,
  terminal: Terminal,
  timeoutMs: number = STORY_TIMEOUT_MS,
): Promise<number> {
  // Ignore a second Ctrl-C: the cleanup is short, and interrupting it would leave files behind.
  terminal.requireGracefulStop(() => {})
  const print = (lines: readonly string[]): void => void terminal.stdout.write(`${lines.join('\n')}\n`)
  print(openingLines(story))
  const stage = await StoryCluster.open(story.settings ?? {}, print)
  try {
    terminal.interrupted.throwIfAborted()
    const deadline = delay(timeoutMs, null, { signal: terminal.interrupted, ref: false })
    const checks = await Promise.race([story.play(stage), deadline])
    if (checks === null) {
      const detail = `The story did not end within ${seconds(timeoutMs)}: it waited until ${stage.awaited ?? 'a broker answers'}.`
      throw new VltavaError('REQUEST_TIMED_OUT', detail)
    }
    print(closingLines(story, checks))
    return checks.every(checkPasses) ? EXIT.done : EXIT.failed
  } finally {
    await stage.close()
  }
}
