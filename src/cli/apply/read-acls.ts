// Reads the section `acls` of an apply file. Each entry is like one `vltava acl add`: it stands for an ACL for each combination of its
// principals, hosts, resources and operations. A role, such as `producer`, stands for the operations that such a client needs. A `worker`
// is a consumer that also uses the dead-letter and retry topics of its group.

import { formatCount } from '../../base/display.ts'
import {
  looksLikeSeveralPrincipals,
  OPERATIONS_BY_CLIENT_ROLE,
  starredPrefix,
  toPrincipal,
  workerTopicGrants,
} from '../../client/common/acl-shorthands.ts'
import {
  ACL_OPERATIONS,
  ACL_PATTERNS,
  ACL_WILDCARD,
  type Acl,
  type AclOperation,
  type AclPattern,
  type AclResource,
  aclKey,
  aclValidationError,
  CLUSTER_RESOURCE_NAME,
  withCanonicalHost,
} from '../../model/acls.ts'
import { ACLS_MAX } from '../../model/limits.ts'
import { parseChoice } from '../terminal/text-options.ts'
import type { Located } from './apply-file.ts'
import { type Fields, quote, type ValueReader, type YamlValue } from './value-reader.ts'

export const KEY_BY_RESOURCE = {
  topic: 'topic',
  group: 'group',
  'transactional-id': 'transactionalId',
  cluster: 'cluster',
} as const
export const ROLES = ['producer', 'consumer'] as const
/** An export never writes `worker`, because it stands for ACLs on more topics than its entry names. */
const READABLE_ROLES = [...ROLES, 'worker'] as const

const KEYS = [
  'allow',
  'deny',
  'host',
  'role',
  'operation',
  'topic',
  'group',
  'transactionalId',
  'cluster',
  'pattern',
] as const
type AclFields = Fields<(typeof KEYS)[number]>
type Resource = Pick<Acl, 'resource' | 'name' | 'pattern'>

/** Entries may overlap, as the roles do in `describe`, so an ACL that occurs twice counts once. */
export function readAcls(section: YamlValue, reader: ValueReader): readonly Located<Acl>[] {
  const acls = new Map<string, Located<Acl>>()
  let expandedCount = 0
  for (const item of reader.items(section, 'acls', 'allow: alice')) {
    const entry = readEntry(item, reader)
    if (entry === null) continue
    const { permission, principals, hosts, targets } = entry
    expandedCount += principals.length * hosts.length * targets.length
    if (expandedCount > ACLS_MAX) {
      reader.report(
        item.line,
        `With this entry the file has more than ${formatCount(ACLS_MAX)} ACLs, the most that a cluster holds. Use prefixes such as "orders.*".`,
      )
      break
    }
    const expanded = targets.flatMap((target) =>
      principals.flatMap((principal) =>
        hosts.map((host) => withCanonicalHost({ principal, host, permission, ...target })),
      ),
    )
    for (const problem of new Set(expanded.map(aclValidationError)))
      if (problem !== null) reader.report(item.line, problem)
    for (const acl of expanded)
      if (!acls.has(aclKey(acl))) acls.set(aclKey(acl), { value: acl, line: item.line })
  }
  return [...acls.values()]
}

/** Why a principal, a name or an operation is more likely a mistake than meant; null if it is plausible. */
export function aclDoubt(acl: Partial<Acl>): string | null {
  const { principal = '', resource, name = '', operation } = acl
  if (looksLikeSeveralPrincipals(principal))
    return `${quote(principal)} looks like several principals. Write a list, such as [alice, bob].`
  if (name.includes(','))
    return `${quote(name)} looks like several ${resource}s. Write a list, such as [orders, payments].`
  if (resource === 'cluster' && (operation === 'read' || operation === 'write'))
    return `The cluster has no operation ${operation}. For all topics, write topic: "*".`
  return null
}

interface AclEntry {
  readonly permission: Acl['permission']
  readonly principals: readonly string[]
  readonly hosts: readonly string[]
  readonly targets: readonly (Resource & Pick<Acl, 'operation'>)[]
}

/** Checks the keys, reads the values, and then combines each resource with its operations. Null if the first two steps find a problem. */
function readEntry(item: YamlValue, reader: ValueReader): AclEntry | null {
  const problemsBefore = reader.problems.length
  const entries = reader.entries(item, 'An ACL', 'allow: alice')
  if (entries === null) return null
  const fields = reader.fields(entries, KEYS, mistakenKeyRemedy)
  // After an unknown key, reports of missing keys would only repeat it.
  if (reader.problems.length > problemsBefore || !isComplete(fields, item.line, reader)) return null
  const choices = <Choice extends string>(
    key: keyof AclFields,
    known: readonly Choice[],
  ): readonly Choice[] => [
    ...new Set(
      reader
        .texts(fields[key], key)
        .flatMap(({ value, line }) => reader.check(line, () => parseChoice(value, known, key)) ?? []),
    ),
  ]
  const patterns = choices('pattern', ACL_PATTERNS)
  if (patterns.length > 1) reader.report(item.line, 'An entry has one pattern. Write an entry for each.')
  const roles = choices('role', READABLE_ROLES)
  const operations = choices('operation', ACL_OPERATIONS)
  const permission = fields.allow === undefined ? 'deny' : 'allow'
  const principals = reader.texts(fields[permission], permission).map(({ value }) => toPrincipal(value))
  const hosts =
    fields.host === undefined ? [ACL_WILDCARD] : reader.texts(fields.host, 'host').map(({ value }) => value)
  const resources = readResources(fields, patterns[0] ?? null, reader)
  if (reader.problems.length > problemsBefore) return null
  const targets = resources.flatMap((resource) => {
    const granted = roles.length === 0 ? operations : roleOperations(roles, resource.resource)
    if (granted.length === 0)
      reader.report(
        item.line,
        `A ${roles.join(' or ')} has no use for ${KEY_BY_RESOURCE[resource.resource]}. Remove it, or give operation instead of role.`,
      )
    return granted.map((operation) => ({ ...resource, operation }))
  })
  const workerGrants = roles.includes('worker') ? workerTopicGrants(resources) : []
  if (workerGrants === null)
    reader.report(
      item.line,
      'A worker needs topic and group without a *, to name its dead-letter and retry topics. With a *, write "role: consumer" and add those topics.',
    )
  // With `pattern`, an entry is taken as written, so that a file can hold every ACL that a cluster can.
  const doubts =
    patterns.length > 0 ? [] : [...principals.map((principal) => ({ principal })), ...targets].map(aclDoubt)
  for (const doubt of new Set(doubts)) if (doubt !== null) reader.report(item.line, doubt)
  return { permission, principals, hosts, targets: [...targets, ...(workerGrants ?? [])] }
}

export function roleOperations(
  roles: readonly (typeof READABLE_ROLES)[number][],
  resource: AclResource,
): readonly AclOperation[] {
  return [...new Set(roles.flatMap((role) => OPERATIONS_BY_CLIENT_ROLE[role][resource] ?? []))]
}

function mistakenKeyRemedy(key: string): string | undefined {
  if (/principal|^users?$|^permission/i.test(key))
    return 'Name the principal with allow or deny, as in "allow: alice".'
  if (/^(resource|name$)/.test(key))
    return 'Name the resource with topic, group, transactionalId or cluster, as in "topic: orders".'
  return READABLE_ROLES.some((role) => role === key) ? `Write "role: ${key}".` : undefined
}

function isComplete(fields: AclFields, line: number, reader: ValueReader): boolean {
  const countOf = (keys: readonly (keyof AclFields)[]): number =>
    keys.filter((key) => fields[key] !== undefined).length
  const problems = [
    countOf(['allow', 'deny']) !== 1 && 'An ACL needs either allow or deny, as in "allow: alice".',
    countOf(['role', 'operation']) !== 1 &&
      'An ACL needs either role or operation, as in "role: consumer" or "operation: read".',
    countOf(Object.values(KEY_BY_RESOURCE)) === 0 &&
      'An ACL needs topic, group, transactionalId or "cluster: true".',
  ].filter((problem) => problem !== false)
  for (const problem of problems) reader.report(line, problem)
  return problems.length === 0
}

function readResources(
  fields: AclFields,
  pattern: AclPattern | null,
  reader: ValueReader,
): readonly Resource[] {
  const named = (['topic', 'group', 'transactional-id'] as const).flatMap((resource) =>
    reader.texts(fields[KEY_BY_RESOURCE[resource]], KEY_BY_RESOURCE[resource]).map(({ value }): Resource => {
      const prefix = pattern === null ? starredPrefix(value) : null
      return prefix === null
        ? { resource, name: value, pattern: pattern ?? 'literal' }
        : { resource, name: prefix, pattern: 'prefixed' }
    }),
  )
  const { cluster } = fields
  if (cluster === undefined) return named
  if (cluster.kind !== 'text' || cluster.text.toLowerCase() !== 'true')
    reader.report(cluster.line, 'cluster can only be true. Write "cluster: true", or remove it.')
  return [...named, { resource: 'cluster', name: CLUSTER_RESOURCE_NAME, pattern: pattern ?? 'literal' }]
}
