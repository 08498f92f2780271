// `vltava token create` prints a short-lived authentication token. Its scopes limit it to some of the caller's topics, groups and keys.
import type { Command } from 'commander'
import { TOKEN_LIFETIME_MAX_MS } from '../../model/limits.ts'
import type { Scope } from '../../model/login.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { jsonLine } from '../terminal/output.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'
import { printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'
import { parseDuration, splitCommas } from '../terminal/text-options.ts'

interface TokenOptions extends CommonOptions {
  readonly read?: readonly string[]
  readonly write?: readonly string[]
  readonly group?: readonly string[]
  readonly key?: readonly string[]
  readonly keyPrefix?: readonly string[]
  readonly lifetime: string
}

export function addTokenCommands(token: Command, run: RunAction): void {
  withConnectionOptions(token.command('create'))
    .description('print a short-lived token that has a subset of your permissions')
    .option('--read <topic>', "a topic or 'prefix*' to read; may be repeated", collectRepeatedOption)
    .option('--write <topic>', "a topic or 'prefix*' to write to; may be repeated", collectRepeatedOption)
    .option(
      '--group <group>',
      "a consumer group or 'prefix*' to join; may be repeated",
      collectRepeatedOption,
    )
    .option(
      '--key <key>',
      'limit --read and --write to the records with this key; may be repeated',
      collectRepeatedOption,
    )
    .option(
      '--key-prefix <text>',
      'limit --read and --write to the keys that start with this text; may be repeated',
      collectRepeatedOption,
    )
    .option('--lifetime <time>', 'how long the token is valid, such as 60s, 15m or 2h', '15m')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      examples(
        "vltava token create --read 'prices.*' --lifetime 1h",
        'vltava token create --read orders --key ada',
      ),
    )
    .action(run(create))
}

function parseScopes(
  resource: Scope['resource'],
  access: Scope['access'],
  names: readonly string[],
): Scope[] {
  if (names.includes('*'))
    throw new UsageError(`a token cannot open every ${resource}; give names, or a prefix such as 'orders.*'`)
  return names.map((name) => ({
    resource,
    access,
    name: name.replace(/\*$/, ''),
    isPrefix: name.endsWith('*'),
  }))
}

/**
 * Limits each topic scope to the keys of --key and --key-prefix. A key can be any text, so commas and `*` in it have no special meaning.
 */
function limitToKeys(topicScopes: readonly Scope[], options: TokenOptions): readonly Scope[] {
  const limits = [
    ...(options.key ?? []).map((key) => ({ key })),
    ...(options.keyPrefix ?? []).map((keyPrefix) => ({ keyPrefix })),
  ]
  if (limits.length === 0) return topicScopes
  return topicScopes.flatMap((scope) =>
    limits.map((limit): Scope => ({ ...scope, resource: 'topic-key', ...limit })),
  )
}

async function create(options: TokenOptions, terminal: Terminal): Promise<void> {
  if (options.read === undefined && options.write === undefined)
    throw new UsageError('give --read <topic> or --write <topic>')
  const scopes = [
    ...limitToKeys(parseScopes('topic', 'read', splitCommas(options.read)), options),
    ...limitToKeys(parseScopes('topic', 'write', splitCommas(options.write)), options),
    ...parseScopes('group', 'read', options.group ?? []),
  ]
  const lifetimeMs = parseDuration(options.lifetime, {
    option: '--lifetime',
    minMs: 1_000,
    maxMs: TOKEN_LIFETIME_MAX_MS,
  })
  const created = await withClient(options, terminal, ({ admin }) =>
    admin.tokens.create({ scopes, lifetimeMs }),
  )
  terminal.stdout.write(options.json === true ? jsonLine({ ...created, scopes }) : `${created.token}\n`)
  if (options.json !== true)
    printToStderr(
      terminal,
      `The token acts for ${created.principal} until ${new Date(created.expiresAtMs).toISOString()}.`,
    )
}
