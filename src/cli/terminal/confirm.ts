import { createInterface } from 'node:readline'
import { VltavaError } from '../../model/errors.ts'
import type { Terminal } from './terminal.ts'

/** Asks the user at a terminal, and throws ABORTED unless the answer is yes. */
export async function askForYes(terminal: Terminal, effect: string): Promise<void> {
  terminal.stderr.write(`${effect}. Type yes to go on: `)
  const lines = createInterface({ input: terminal.stdin, signal: terminal.interrupted })
  const answer = await lines[Symbol.asyncIterator]().next()
  lines.close()
  if (answer.done === true || answer.value.trim().toLowerCase() !== 'yes')
    throw new VltavaError('ABORTED', 'The answer was not yes. Nothing was changed.')
}
