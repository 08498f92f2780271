// `vltava erase` erases all records of a key in a topic with a key index. The erasure is a marker record in the log, and the brokers remove
// the bytes of the earlier records from their disks later. `--status` reports which brokers may still have them.
import type { Command } from 'commander'
import type { ErasureStatus, PendingErasure } from '../client/keys/erasures.ts'
import { bytes } from '../client/typed/codecs/codec.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { type Paint, painter } from './terminal/output.ts'
import { EXIT, printJson, type Terminal, UsageError, write } from './terminal/terminal.ts'

interface EraseOptions extends CommonOptions {
  readonly status?: boolean
  readonly offset?: string
}

export function addEraseCommand(command: Command, run: RunAction): void {
  withConnectionOptions(command)
    .argument('<topic>', 'a topic with key.index=true')
    .argument('<key>', 'the key, as text')
    .option(
      '--status',
      'erase nothing, but check whether the bytes have left every broker; exits with 3 if not',
    )
    .option(
      '--offset <offset>',
      'with --status: the offset of the erasure, in case retention or compaction has removed its marker',
    )
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples('vltava erase accounts ada', 'vltava erase accounts ada --status'))
    .action(run(erase))
}

async function erase(topic: string, key: string, options: EraseOptions, terminal: Terminal): Promise<number> {
  if (options.status === true) return await printStatus(topic, key, options, terminal)
  if (options.offset !== undefined) throw new UsageError('--offset needs --status. Nothing was erased.')
  const { partition, offset } = await withClient(options, terminal, (client) =>
    client.topic(topic, { value: bytes() }).erase(key),
  )
  if (options.json === true) printJson(terminal, { topic, partition, offset })
  else
    await write(
      terminal.stdout,
      `Erased all records of the key ${JSON.stringify(key)} before offset ${offset} of partition ${partition}.\n` +
        'Their bytes leave the brokers later. To check that, run the command again with --status.\n',
    )
  return EXIT.done
}

async function printStatus(
  topic: string,
  key: string,
  options: EraseOptions,
  terminal: Terminal,
): Promise<number> {
  if (options.offset !== undefined && !/^\d{1,15}$/.test(options.offset))
    throw new UsageError(`--offset must be a whole number, got ${JSON.stringify(options.offset)}.`)
  const offset = options.offset === undefined ? undefined : Number(options.offset)
  const status = await withClient(options, terminal, (client) =>
    client.topic(topic, { value: bytes() }).erasureStatus(key, { offset }),
  )
  if (options.json === true) printJson(terminal, status)
  else
    await write(
      terminal.stdout,
      `${describeStatus(status, JSON.stringify(key), offset, painter(terminal))}\n`,
    )
  return status?.complete === true ? EXIT.done : EXIT.unmet
}

function describeStatus(
  status: ErasureStatus | null,
  key: string,
  offset: number | undefined,
  paint: Paint,
): string {
  if (status === null)
    return offset === undefined
      ? `The log has no erasure of the key ${key}. If retention or compaction has removed its marker, pass --offset.`
      : `The log has no erasure of the key ${key}, and retention and compaction cannot have removed one at offset ${offset} of its partition. Check the key, the topic and the offset. If the topic was restored or recreated, erase the key again.`
  const subject = `The erasure of the key ${key} at offset ${status.offset} of partition ${status.partition}`
  if (status.complete) return `${subject} is ${paint('complete')} on every broker.`
  const due = status.dueAtMs === null ? '' : `, and due by ${new Date(status.dueAtMs).toISOString()}`
  return [
    `${subject} is ${paint('pending')}${due}.`,
    // Two entries can differ only in their topic. If ACLs hide the topics, the lines are equal, and are printed once.
    ...new Set(status.pending.map((one) => `  Broker ${one.brokerId} ${describePending(one)}.`)),
  ].join('\n')
}

function describePending({ reason, path, topic }: PendingErasure): string {
  if (reason === 'scheduled')
    return topic === undefined
      ? 'has yet to remove the records'
      : `has yet to remove copies from the topic ${topic}`
  if (reason === 'unreachable')
    return topic === undefined
      ? 'is down, or could not check its files'
      : `could not check the topic ${topic}`
  return `may have a copy in ${JSON.stringify(path)}${topic === undefined ? '' : `, which belongs to the topic ${topic}`}`
}
