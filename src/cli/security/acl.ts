// `vltava acl add | list | remove`. acl-options.ts expands the flags into ACLs and filters.
import type { Command } from 'commander'
import type { AclFilter, Client } from '../../client/node.ts'
import { ACL_OPERATIONS, type Acl, aclKey } from '../../model/acls.ts'
import { formatDistinguishedName, parseDistinguishedName } from '../../model/distinguished-name.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { jsonLine, plural, table } from '../terminal/output.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'
import { EXIT, printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'
import { type AclOptions, parseAcls, parseFilters } from './acl-options.ts'

interface Options extends CommonOptions, AclOptions {
  readonly yes?: boolean
}

const HELP = '\nThe options for principals, hosts, resources and operations may be repeated.'

function withAclOptions(command: Command): Command {
  return withConnectionOptions(command)
    .option(
      '--allow-principal <name>',
      "the principal of an allow ACL: alice, User:alice, User:CN=billing, or '*' for everybody",
      collectRepeatedOption,
    )
    .option(
      '--deny-principal <name>',
      'the principal of a deny ACL, which overrides every allow ACL',
      collectRepeatedOption,
    )
    .option(
      '--allow-host <address>',
      'the IP address or CIDR range to which an allow ACL is limited',
      collectRepeatedOption,
    )
    .option(
      '--deny-host <address>',
      'the IP address or CIDR range to which a deny ACL is limited',
      collectRepeatedOption,
    )
    .option('--topic <name>', "a topic name, 'prefix*', or '*' for all topics", collectRepeatedOption)
    .option('--group <name>', "a group name, 'prefix*', or '*' for all groups", collectRepeatedOption)
    .option(
      '--transactional-id <name>',
      "a transactional id, 'prefix*', or '*' for all ids",
      collectRepeatedOption,
    )
    .option('--cluster', 'the cluster as the resource')
    .option('--operation <name>', `an operation: ${ACL_OPERATIONS.join(', ')}`, collectRepeatedOption)
    .option('--producer', 'the operations of a producer: write, describe and create on the topics')
    .option(
      '--consumer',
      'the operations of a consumer: read and describe on the topics, and read on the groups',
    )
    .option(
      '--worker',
      'the operations of a worker with dead letters, in a queue or a consumer group: those of a consumer, and the use of its dlq.* and retry.* topics',
    )
    .option('--json', 'print one JSON array')
    .addHelpText('after', HELP)
}

function withFilterOptions(command: Command): Command {
  return withAclOptions(command)
    .option('--principal <name>', 'select the ACLs that allow or deny this principal', collectRepeatedOption)
    .option(
      '--resource-pattern-type <type>',
      'the pattern type: literal, prefixed, any (both), or match (all ACLs that apply to the name)',
    )
}

export function addAclCommands(acl: Command, run: RunAction): void {
  withAclOptions(acl.command('add').alias('create'))
    .description('add ACLs')
    .option(
      '--resource-pattern-type <type>',
      'the pattern type: literal or prefixed, as an alternative to a * after each name',
    )
    .addHelpText(
      'after',
      examples(
        "vltava acl add --allow-principal shop --producer --topic 'orders.*'",
        'vltava acl add --allow-principal billing --consumer --topic orders.eu --group billing',
        'vltava acl add --allow-principal mailer --worker --topic emails --group senders',
      ),
    )
    .action(run(add))
  withFilterOptions(acl.command('list'))
    .description('list ACLs; a resource name selects all ACLs that apply to it')
    .addHelpText('after', examples('vltava acl list --topic orders.eu'))
    .action(run(list))
  withFilterOptions(acl.command('remove').alias('delete'))
    .description('remove ACLs; a resource name selects only the ACLs with exactly that name')
    .option('--yes', 'confirm the removal; without it, the matching ACLs are only listed')
    .addHelpText('after', examples('vltava acl remove --principal shop --yes'))
    .action(run(remove))
}

async function add(options: Options, terminal: Terminal): Promise<void> {
  const acls = unique(parseAcls(options))
  const { isAuthorizerOn } = await withClient(options, terminal, async ({ admin }) => {
    await admin.acls.add(acls)
    return admin.permissions()
  })
  print(acls, options, terminal)
  for (const principal of new Set(acls.map((acl) => acl.principal))) {
    const warning = certificateSubjectWarning(principal)
    if (warning !== null) printToStderr(terminal, warning)
  }
  if (!isAuthorizerOn)
    printToStderr(terminal, 'Rules have no effect yet: the broker runs without authorizer=on.')
}

/** Warns of a malformed or reversed certificate subject. It is not corrected: the reverse is a different valid subject. */
function certificateSubjectWarning(principal: string): string | null {
  const [, label, text = ''] = /^User:(subject *[=:] *)?(.*)$/is.exec(principal) ?? []
  if (!text.includes('=')) return null
  const howToPrint = '"openssl x509 -noout -subject -nameopt RFC2253" prints the subject after "subject=".'
  const name = parseDistinguishedName(text, 'openssl')
  if (name === null) return `${principal} is no valid subject, so it matches no certificate. ${howToPrint}`
  const isReversed =
    ['C', 'DC', 'ST', 'L', 'O', 'OU'].includes(name[0]![0]!.type) &&
    name.slice(1).some((rdn) => rdn.some(({ type }) => type === 'CN'))
  if (!isReversed && label === undefined) return null
  const meant = formatDistinguishedName(isReversed ? name.toReversed() : name)
  return `${principal} may not match your certificate; did you mean User:${meant}? ${howToPrint}`
}

async function list(options: Options, terminal: Terminal): Promise<void> {
  const filters = parseFilters(options, 'match')
  print(await withClient(options, terminal, (client) => listMatchingAcls(client, filters)), options, terminal)
}

async function remove(options: Options, terminal: Terminal): Promise<number> {
  const filters = parseFilters(options, 'literal')
  if (filters.some(({ principal, resource }) => principal === undefined && resource === undefined))
    throw new UsageError('give a principal or a resource, such as --principal alice or --topic orders')
  const acls = await withClient(options, terminal, (client) =>
    options.yes === true ? client.admin.acls.remove(filters) : listMatchingAcls(client, filters),
  )
  print(acls, options, terminal)
  // Fail if nothing matched, so that after a typo a script does not assume that the permission was revoked.
  if (acls.length === 0) return EXIT.failed
  if (options.yes !== true)
    throw new UsageError(`this would remove ${plural(acls.length, 'rule')}; add --yes if you mean it`)
  if (options.json !== true) printToStderr(terminal, `Removed ${plural(acls.length, 'rule')}.`)
  return EXIT.done
}

async function listMatchingAcls({ admin }: Client, filters: readonly AclFilter[]): Promise<readonly Acl[]> {
  const found: (readonly Acl[])[] = []
  for (const filter of filters) found.push(await admin.acls.list(filter))
  return unique(found.flat())
}

function unique(acls: readonly Acl[]): readonly Acl[] {
  return [...new Map(acls.map((acl) => [aclKey(acl), acl])).values()]
}

function print(acls: readonly Acl[], options: Options, terminal: Terminal): void {
  const fields = ['principal', 'host', 'permission', 'operation', 'resource', 'name', 'pattern'] as const
  const rows = acls.map((acl) => fields.map((field) => acl[field]))
  if (options.json === true) terminal.stdout.write(jsonLine(acls))
  else if (rows.length === 0) printToStderr(terminal, 'No rule matches.')
  else terminal.stdout.write(table(fields.join(' ').toUpperCase(), rows))
}
