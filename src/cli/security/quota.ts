// vltava quota set | describe. --name and --default select whose quota is meant, since --user is for authentication.

import type { Command } from 'commander'
import { parseSizeBytes, plainRate } from '../../base/units.ts'
import { looksLikeSeveralPrincipals } from '../../client/common/acl-shorthands.ts'
import { userNameOf } from '../../model/login.ts'
import {
  isByteRate,
  QUOTA_DEFAULT,
  QUOTA_NAMES,
  type QuotaEntity,
  type QuotaName,
  toQuotaValueList,
} from '../../model/quotas.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { jsonLine, table } from '../terminal/output.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'
import { printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'
import { parseChoice, parsePair } from '../terminal/text-options.ts'

interface QuotaOptions extends CommonOptions {
  readonly name?: readonly string[]
  readonly default?: readonly string[]
  readonly delete?: readonly string[]
}

const ENTITY_TYPES = ['user', 'client-id', 'ip'] as const

const HELP = `
Quotas, which each broker enforces separately:
  producer_byte_rate, consumer_byte_rate   bytes per second, such as 1048576 or 1MiB
  request_percentage                       share of the broker's time
  connection_creation_rate                 new connections per second, only for an ip`

export function addQuotaCommands(quota: Command, run: RunAction): void {
  const withEntity = (command: Command): Command =>
    withConnectionOptions(command)
      .option(
        '--name <type=name>',
        'the entity: user=alice, client-id=shop (or both, by repeating the option), or ip=10.0.0.7',
        collectRepeatedOption,
      )
      .option(
        '--default <type>',
        'the default for each user, client-id or ip that has no quota of its own',
        collectRepeatedOption,
      )
  withEntity(quota.command('set').argument('[quota=value...]', 'the quotas to set'))
    .description('set or delete quotas; the others keep their values')
    .option('--delete <quota>', 'a quota to delete; may be repeated', collectRepeatedOption)
    .option('--json', 'print one JSON object')
    .addHelpText('after', HELP)
    .addHelpText(
      'after',
      examples(
        'vltava quota set --name user=shop producer_byte_rate=10MiB',
        'vltava quota set --default ip connection_creation_rate=50',
      ),
    )
    .action(run(setQuotas))
  withEntity(quota.command('describe').alias('list'))
    .description('show all quotas, or those of an entity')
    .option('--json', 'print one JSON array')
    .addHelpText('after', examples('vltava quota describe', 'vltava quota describe --name user=shop'))
    .action(run(describeQuotas))
}

function toUniqueRecord<Value>(
  entries: readonly (readonly [string, Value])[],
): Readonly<Record<string, Value>> {
  const duplicate = entries.find(([name], i) => entries.findIndex(([other]) => other === name) !== i)
  if (duplicate !== undefined) throw new UsageError(`${duplicate[0]} is given twice; give it once`)
  return Object.fromEntries(entries)
}

function parseEntity(options: QuotaOptions): Partial<QuotaEntity> {
  const named = (options.name ?? []).map((pair) => parsePair(pair, '--name'))
  const {
    user,
    'client-id': clientId,
    ip,
  } = toUniqueRecord([
    ...named.map(({ name, value }) => [parseChoice(name, ENTITY_TYPES, '--name'), value] as const),
    ...(options.default ?? []).map(
      (type) => [parseChoice(type, ENTITY_TYPES, '--default'), QUOTA_DEFAULT] as const,
    ),
  ])
  return {
    ...(user !== undefined && { user: userNameOf(user) }),
    ...(clientId !== undefined && { clientId }),
    ...(ip !== undefined && { ip }),
  }
}

function parseQuota(pair: string): readonly [QuotaName, number] {
  const given = parsePair(pair, 'a quota')
  const name = parseChoice(given.name, QUOTA_NAMES, 'a quota')
  const read = readQuotaValue(name, given.value)
  if ('problem' in read) throw new UsageError(`${name}: ${read.problem}; --delete removes a quota`)
  return [name, read.value]
}

async function setQuotas(pairs: readonly string[], options: QuotaOptions, terminal: Terminal): Promise<void> {
  const entity = parseEntity(options)
  if (Object.keys(entity).length === 0)
    throw new UsageError(
      'say whose quota it is, such as --name user=alice or --default user; --user is the login',
    )
  const deleted = (options.delete ?? []).map(
    (name) => [parseChoice(name, QUOTA_NAMES, '--delete'), null] as const,
  )
  if (pairs.length + deleted.length === 0)
    throw new UsageError('give a quota such as producer_byte_rate=1MiB, or --delete <quota>')
  // A name that was given with the prefix User: differs from `entity.user`, and is taken as written.
  const user = options.name
    ?.map((pair) => parsePair(pair, '--name').value)
    .find((name) => name === entity.user)
  if (pairs.length > 0 && user !== undefined && looksLikeSeveralPrincipals(user))
    throw new UsageError(
      `${JSON.stringify(user)} looks like several users; run the command for each, or write user=User:${user} for a single one`,
    )
  const values = toUniqueRecord<number | null>([...pairs.map(parseQuota), ...deleted])
  await withClient(options, terminal, ({ admin }) => admin.quotas.set(entity, values))
  if (options.json === true) terminal.stdout.write(jsonLine({ entity, values }))
  else printToStderr(terminal, `Changed the quotas of ${Object.values(entity).join(' with client id ')}.`)
}

async function describeQuotas(options: QuotaOptions, terminal: Terminal): Promise<void> {
  const filter = parseEntity(options)
  const quotas = await withClient(options, terminal, ({ admin }) => admin.quotas.describe(filter))
  const rows = quotas.flatMap(({ entity: { user, clientId, ip }, values }) =>
    toQuotaValueList(values).map(({ name, value }) => [user, clientId, ip, name, value]),
  )
  if (options.json === true) terminal.stdout.write(jsonLine(quotas))
  else if (rows.length === 0) printToStderr(terminal, 'No quota matches.')
  else terminal.stdout.write(table('USER CLIENT-ID IP QUOTA VALUE', rows))
}

/** Reads a quota as people write it. The `problem` begins with "must be", so that the caller can put the name in front. */
export function readQuotaValue(
  name: QuotaName,
  given: string,
): { readonly value: number } | { readonly problem: string } {
  const isBytes = isByteRate(name)
  const text = name === 'request_percentage' ? given : plainRate(given, isBytes ? 'bytes' : 'count')
  // Reject a byte count that has decimals but no unit: "1.000" means one thousand in some locales.
  const isPlain = (isBytes ? /^\d+ ?$/ : /^\d+(\.\d+)? ?$/).test(text)
  const value = isPlain ? Number(text) : isBytes ? parseSizeBytes(text) : null
  if (value !== null && value > 0 && (!isBytes || Number.isSafeInteger(value))) return { value }
  return {
    problem: `must be a number above 0${isBytes ? ', such as 1048576, 512KiB or 1MiB' : ''}, got ${JSON.stringify(given)}`,
  }
}
