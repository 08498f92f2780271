// `vltava queue result` waits for the value that a job's handler returned, which the worker stores in a topic of results.
import type { Command } from 'commander'
import { likelyMsgpack } from '../../client/common/msgpack-text.ts'
import { jobHandle } from '../../client/job-lookup.ts'
import { bytes } from '../../client/typed/codecs/codec.ts'
import { printableBytes } from '../records/record-format.ts'
import { encodeBytes } from '../records/record-json.ts'
import { withClient } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { jsonLine } from '../terminal/output.ts'
import { isOutputTty, printToStderr, type Terminal, write } from '../terminal/terminal.ts'
import { parseDuration } from '../terminal/text-options.ts'
import { type JobFlags, resolveJob, withJobArgument } from './job-argument.ts'

interface ResultFlags extends JobFlags {
  readonly results: string
  readonly timeout: string
}

export function addResultCommand(named: (name: string) => Command, run: RunAction): void {
  withJobArgument(named('result'))
    .description('wait for the result of one job, and print it')
    .requiredOption('--results <topic>', 'the topic in which the workers store results')
    .option('--timeout <time>', 'how long to wait', '30s')
    .option('--json', 'print one JSON object')
    .addHelpText('after', '\nExits with 1 if the job has failed, or has no result.')
    .addHelpText('after', examples('vltava queue result writers reports/0@41 --results report-results'))
    .action(run(result))
}

function readableValue(value: Uint8Array): Uint8Array {
  const json = likelyMsgpack(value)
  return printableBytes(json === null ? value : Buffer.from(json))
}

async function result(queue: string, name: string, flags: ResultFlags, terminal: Terminal): Promise<void> {
  const timeout = parseDuration(flags.timeout, { option: '--timeout', minMs: 100, maxMs: 86_400_000 })
  const { job, value } = await withClient(flags, terminal, async (client) => {
    const target = await resolveJob(client, queue, name, flags)
    const results = client.topic(flags.results, { value: bytes(), tombstones: true })
    // A job without an id uses `topic.result`, which unlike a job handle does not begin by asking for the job's status.
    const pending =
      'id' in target
        ? jobHandle(client, queue, target).result({ results, timeout })
        : client.topic(target.topic, { value: bytes() }).result(target, { queue, results, timeout })
    return { job: target, value: await pending }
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
      Buffer.concat([isOutputTty(terminal) ? readableValue(value) : value, Buffer.from('\n')]),
    )
}
