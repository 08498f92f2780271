// `vltava queue result`.
import type { Command } from 'commander'
import { bytes } from '../../client/typed/codec.ts'
import { printableBytes } from '../records/record-format.ts'
import { encodeBytes } from '../records/record-json.ts'
import { type CommonOptions, withClient } from '../terminal/client-options.ts'
import { examples } from '../terminal/help-text.ts'
import { jsonLine } from '../terminal/output.ts'
import {
  EXIT,
  isOutputTty,
  printToStderr,
  type RunAction,
  type Terminal,
  write,
} from '../terminal/terminal.ts'
import { parseDuration } from '../terminal/text-options.ts'
import { JOB_HELP, parseJob } from './job-commands.ts'

interface ResultFlags extends CommonOptions {
  readonly results: string
  readonly timeout: string
}

export function addResultCommand(named: (name: string) => Command, terminal: Terminal, run: RunAction): void {
  named('result')
    .argument('<job>', JOB_HELP)
    .description('wait for the result of one job, and print it')
    .requiredOption('--results <topic>', 'the topic in which the workers store results')
    .option('--timeout <time>', 'how long to wait', '30s')
    .option('--json', 'print one JSON object')
    .addHelpText('after', '\nExits with 1 if the job has failed, or has no result.')
    .addHelpText('after', examples('vltava queue result writers reports/0@41 --results report-results'))
    .action((queue: string, job: string, flags: ResultFlags) =>
      run(() => result(queue, job, flags, terminal)),
    )
}

async function result(queue: string, name: string, flags: ResultFlags, terminal: Terminal): Promise<number> {
  const job = parseJob(name)
  const timeout = parseDuration(flags.timeout, { option: '--timeout', minMs: 100, maxMs: 86_400_000 })
  const value = await withClient(flags, terminal, (client) => {
    const results = client.topic(flags.results, { value: bytes(), tombstones: true })
    return client.topic(job.topic, { value: bytes() }).result(job, { queue, results, timeout })
  })
  const { stdout } = terminal
  if (flags.json === true) {
    const { text, encoding } = encodeBytes(value)
    await write(
      stdout,
      jsonLine({ queue, ...job, value: text, ...(encoding === 'base64' && { valueEncoding: encoding }) }),
    )
  } else if (value === null) printToStderr(terminal, 'The job succeeded, and returned nothing.')
  else
    await write(
      stdout,
      Buffer.concat([isOutputTty(terminal) ? printableBytes(value) : value, Buffer.from('\n')]),
    )
  return EXIT.done
}
