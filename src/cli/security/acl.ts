// `vltava acl add | list | remove`, and the expansion of their flags into ACLs and ACL filters.
import type { Command } from 'commander'
import { plural } from '../../base/display.ts'
import {
  looksLikeSeveralPrincipals,
  OPERATIONS_BY_CLIENT_ROLE,
  starredPrefix,
  toPrincipal,
  workerTopicGrants,
} from '../../client/common/acl-shorthands.ts'
import type { AclFilter, Client } from '../../client/node.ts'
import {
  ACL_OPERATIONS,
  ACL_PATTERNS,
  ACL_WILDCARD,
  type Acl,
  type AclOperation,
  type AclPermission,
  type AclResource,
  aclKey,
  CLUSTER_RESOURCE_NAME,
} from '../../model/acls.ts'
import { formatDistinguishedName, parseDistinguishedName } from '../../model/distinguished-name.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { jsonLine, table } from '../terminal/output.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'
import { EXIT, printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'
import { parseChoice, splitCommas } from '../terminal/text-options.ts'

type Names = readonly string[]

export interface AclOptions extends CommonOptions {
  readonly principal?: Names
  readonly allowPrincipal?: Names
  readonly denyPrincipal?: Names
  readonly allowHost?: Names
  readonly denyHost?: Names
  readonly operation?: Names
  readonly producer?: boolean
  readonly consumer?: boolean
  readonly worker?: boolean
  readonly topic?: Names
  readonly group?: Names
  readonly transactionalId?: Names
  readonly cluster?: boolean
  readonly resourcePatternType?: string
  readonly yes?: boolean
}

const HELP = '\nThe options for principals, hosts, resources and operations may be repeated.'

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

async function add(options: AclOptions, terminal: Terminal): Promise<void> {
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

async function list(options: AclOptions, terminal: Terminal): Promise<void> {
  const filters = parseFilters(options, 'match')
  print(await withClient(options, terminal, (client) => listMatchingAcls(client, filters)), options, terminal)
}

async function remove(options: AclOptions, terminal: Terminal): Promise<number> {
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

function print(acls: readonly Acl[], options: AclOptions, terminal: Terminal): void {
  const fields = ['principal', 'host', 'permission', 'operation', 'resource', 'name', 'pattern'] as const
  const rows = acls.map((acl) => fields.map((field) => acl[field]))
  if (options.json === true) terminal.stdout.write(jsonLine(acls))
  else if (rows.length === 0) printToStderr(terminal, 'No rule matches.')
  else terminal.stdout.write(table(fields.join(' ').toUpperCase(), rows))
}

/** Expands the flags into one ACL per combination of principal, host, resource and operation. */
export function parseAcls(options: AclOptions): readonly Acl[] {
  if (options.resourcePatternType !== undefined)
    parseChoice(options.resourcePatternType, ACL_PATTERNS, '--resource-pattern-type')
  const list = [...(options.group ?? []), ...(options.transactionalId ?? [])].find((name) =>
    name.includes(','),
  )
  if (list !== undefined && options.resourcePatternType === undefined)
    throw new UsageError(
      `${JSON.stringify(list)} looks like several names; repeat the option for each, or add --resource-pattern-type for a single one`,
    )
  return parseFilters(options, 'literal').map((filter) => {
    if (filter.principal === undefined) throw new UsageError('give --allow-principal or --deny-principal')
    if (filter.resource === undefined)
      throw new UsageError('give --topic, --group, --transactional-id or --cluster')
    if (filter.operation === undefined)
      throw new UsageError('give --operation, --producer, --consumer or --worker')
    if (filter.resource === 'cluster' && ['read', 'write', 'delete'].includes(filter.operation!))
      throw new UsageError(
        `--cluster has no operation ${filter.operation}; --topic '*' stands for all topics`,
      )
    return { host: ACL_WILDCARD, ...filter } as Acl
  })
}

/** Builds ACL filters; an omitted flag matches everything. `pattern` is the default for names without a wildcard. */
export function parseFilters(options: AclOptions, pattern: 'literal' | 'match'): readonly AclFilter[] {
  const principals = [
    ...(options.principal ?? []).map((name) => ({ principal: parsePrincipal(name) })),
    ...principalFilters('allow', options.allowPrincipal, options.allowHost),
    ...principalFilters('deny', options.denyPrincipal, options.denyHost),
  ]
  const resources = resourceFilters(options, pattern)
  const permissions = resources.flatMap((resource) =>
    crossProduct(
      [resource],
      parseOperations(options, resource.resource ?? null).map((operation) => ({ operation })),
    ),
  )
  return crossProduct(principals, [
    ...permissions,
    ...(options.worker === true ? workerFilters(resources) : []),
  ])
}

/** What --worker grants beyond --consumer: the dead-letter topic, and the retry topic for replayed letters, of each topic and group. */
function workerFilters(resources: readonly AclFilter[]): readonly AclFilter[] {
  const grants = workerTopicGrants(
    resources.map(({ resource, name, pattern }) => ({
      resource: resource!,
      name: name!,
      pattern: pattern === 'prefixed' ? pattern : 'literal',
    })),
  )
  if (grants !== null) return grants
  throw new UsageError(
    '--worker needs --topic and --group without a *, to name the dead-letter and retry topics; with a *, use --consumer and add those topics yourself',
  )
}

/** The cross product of two filter lists; an empty list leaves its fields unconstrained. */
function crossProduct(first: readonly AclFilter[], second: readonly AclFilter[]): readonly AclFilter[] {
  if (first.length === 0 || second.length === 0) return [...first, ...second]
  return first.flatMap((a) => second.map((b) => ({ ...a, ...b })))
}

function parsePrincipal(name: string): string {
  if (looksLikeSeveralPrincipals(toPrincipal(name)) && !/^User:(?!.*[Uu]ser:)/.test(name))
    throw new UsageError(
      `${JSON.stringify(name)} looks like several principals; repeat the option for each, or write User: in front of a single one`,
    )
  return toPrincipal(name)
}

function principalFilters(
  permission: AclPermission,
  principals: Names = [],
  hosts: Names = [],
): readonly AclFilter[] {
  if (principals.length === 0 && hosts.length > 0)
    throw new UsageError(`--${permission}-host needs --${permission}-principal; '*' stands for everybody`)
  return crossProduct(
    principals.map((name) => ({ permission, principal: parsePrincipal(name) })),
    hosts.map((host) => ({ host })),
  )
}

/** With --resource-pattern-type, names are taken as written. Without it, a trailing * makes a prefix, and other names get `fallback`. */
function resourceFilters(options: AclOptions, fallback: 'literal' | 'match'): readonly AclFilter[] {
  const { resourcePatternType: type } = options
  const pattern =
    type === undefined
      ? null
      : parseChoice(type, [...ACL_PATTERNS, 'match', 'any'], '--resource-pattern-type')
  const typed = pattern === null || pattern === 'any' ? {} : { pattern }
  const named = (resource: AclResource, names: Names = []): readonly AclFilter[] =>
    names.map((name) => {
      if (pattern !== null) return { resource, name, ...typed }
      const prefix = starredPrefix(name)
      return prefix === null
        ? { resource, name, pattern: fallback }
        : { resource, name: prefix, pattern: 'prefixed' }
    })
  const resources = [
    ...named('topic', splitCommas(options.topic)),
    ...named('group', options.group),
    ...named('transactional-id', options.transactionalId),
  ]
  if (options.cluster === true)
    resources.push({ resource: 'cluster', name: CLUSTER_RESOURCE_NAME, pattern: fallback })
  return resources.length > 0 ? resources : [typed]
}

function parseOperations(options: AclOptions, resource: AclResource | null): readonly AclOperation[] {
  const named = splitCommas(options.operation).map((name) => parseChoice(name, ACL_OPERATIONS, '--operation'))
  const roles = (['producer', 'consumer', 'worker'] as const).filter((role) => options[role] === true)
  if (roles.length === 0) return named
  if (named.length > 0) throw new UsageError(`--${roles[0]} chooses the operations; leave out --operation`)
  if (resource === null) throw new UsageError(`--${roles[0]} needs --topic`)
  const operations = new Set(roles.flatMap((role) => OPERATIONS_BY_CLIENT_ROLE[role][resource] ?? []))
  if (operations.size === 0)
    throw new UsageError(`--${roles[0]} has no use for --${resource}; leave one of them out`)
  return [...operations]
}
