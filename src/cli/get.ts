// `vltava get` prints the latest value of a key, which the topic's key index finds.
import type { Command } from 'commander'
import { bytes } from '../client/typed/codecs/codec.ts'
import { printableBytes } from './records/record-format.ts'
import { recordToJson } from './records/record-json.ts'
import { parseTokenOption } from './records/record-options.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { EXIT, isOutputTty, printJson, printToStderr, type Terminal, write } from './terminal/terminal.ts'
import { parseReadFrom } from './terminal/text-options.ts'

interface GetOptions extends CommonOptions {
  readonly readFrom: string
  readonly after?: string
  readonly linearizable?: boolean
}

export function addGetCommand(command: Command, run: RunAction): void {
  withConnectionOptions(command)
    .argument('<topic>', 'a topic with key.index=true')
    .argument('<key>', 'the key, as text')
    .option(
      '--read-from <replica>',
      'the replica to read from: leader, any (another in-sync replica or an observer), or a broker id; only the leader never lags',
      'leader',
    )
    .option('--linearizable', 'refuse a --read-from that could print a stale value')
    .option('--after <token>', 'print nothing older than this version or consistency token')
    .option(
      '--json',
      'print the record with its version for "produce --if-version", or null for an absent key',
    )
    .addHelpText(
      'after',
      examples('vltava get accounts ada', 'vltava get accounts ada --json | jq -r .version'),
    )
    .action(run(get))
}

async function get(topic: string, key: string, options: GetOptions, terminal: Terminal): Promise<number> {
  const readFrom = parseReadFrom(options.readFrom)
  const after = parseTokenOption(options.after, '--after')
  const found = await withClient(options, terminal, (client) =>
    client.topic(topic, { value: bytes() }).get(key, { readFrom, after, linearizable: options.linearizable }),
  )
  if (options.json === true)
    printJson(terminal, found && { ...recordToJson(found.raw), version: found.version })
  else if (found === null)
    printToStderr(terminal, `Topic "${topic}" has no value for the key ${JSON.stringify(key)}.`)
  else {
    const value = isOutputTty(terminal) ? printableBytes(found.value) : found.value
    await write(terminal.stdout, Buffer.concat([value, Buffer.from('\n')]))
  }
  return found === null ? EXIT.unmet : EXIT.done
}
