import { Readable, Writable } from 'node:stream'
import { runCommand } from '../../src/cli/main.ts'
import type { Terminal } from '../../src/cli/terminal/terminal.ts'

class TextSink extends Writable {
  text = ''
  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.text += chunk.toString()
    done()
  }
}

/** Runs a command in this process. The text has both of its streams. */
export async function capture(
  run: (terminal: Terminal) => Promise<number>,
  given: Partial<Terminal> = {},
): Promise<{ readonly code: number; readonly text: string }> {
  const sink = new TextSink()
  const code = await run({
    ...{ stdin: Readable.from([]), stdout: sink, stderr: sink, env: {} },
    ...{ isErrorTty: false, isInputTty: false, interrupted: new AbortController().signal },
    requireGracefulStop: () => {},
    isOutputClosed: () => false,
    ...given,
  })
  return { code, text: sink.text }
}

/** Runs a command line in this process, and keeps its two streams apart. */
export async function captureStreams(
  args: readonly string[],
  given: Partial<Terminal> = {},
): Promise<{ readonly code: number; readonly stdout: string; readonly stderr: string }> {
  const [stdout, stderr] = [new TextSink(), new TextSink()]
  const { code } = await capture((terminal) => runCommand(args, terminal), { stdout, stderr, ...given })
  return { code, stdout: stdout.text, stderr: stderr.text }
}
