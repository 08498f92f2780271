import { Readable, Writable } from 'node:stream'
import type { Terminal } from '../../src/cli/terminal/terminal.ts'

/** Runs a command in this process. The text has both of its streams. */
export async function capture(
  run: (terminal: Terminal) => Promise<number>,
  given: Partial<Terminal> = {},
): Promise<{ readonly code: number; readonly text: string }> {
  let text = ''
  const sink = new Writable({
    write(chunk: Buffer, _encoding, done) {
      text += chunk.toString()
      done()
    },
  })
  const code = await run({
    ...{ stdin: Readable.from([]), stdout: sink, stderr: sink, env: {} },
    ...{ isErrorTty: false, isInputTty: false, interrupted: new AbortController().signal },
    requireGracefulStop: () => {},
    isOutputClosed: () => false,
    ...given,
  })
  return { code, text }
}
