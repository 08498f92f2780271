// Files and cluster states for the tests of apply and export.
import fc from 'fast-check'
import type { ActualState, ActualTopic } from '../../../src/cli/apply/actual-state.ts'
import type { DesiredState } from '../../../src/cli/apply/apply-file.ts'
import type { Plan, PlanOptions } from '../../../src/cli/apply/changes.ts'
import { planChanges } from '../../../src/cli/apply/plan.ts'
import { readApplyFile } from '../../../src/cli/apply/read-file.ts'
import {
  ACL_OPERATIONS,
  ACL_PATTERNS,
  ACL_PERMISSIONS,
  ACL_RESOURCES,
  type Acl,
  aclKey,
  aclValidationError,
  CLUSTER_RESOURCE_NAME,
} from '../../../src/model/acls.ts'
import {
  type Quota,
  quotaChangeValidationError,
  quotaKey,
  toQuotaValueList,
} from '../../../src/model/quotas.ts'
import { topicNameValidationError } from '../../../src/model/topic-name.ts'
import { anyCharacter } from '../../support/unicode.ts'

export const EMPTY_CLUSTER: ActualState = {
  brokersCount: 3,
  topics: [],
  mayHideTopics: false,
  brokerSettings: new Map(),
  fallbackTopicDefaults: new Map(),
  groups: new Map(),
  acls: [],
  quotas: [],
  users: new Set(),
  permissions: {
    principal: 'User:me',
    isEnforced: false,
    isAuthorizerOn: true,
    cluster: ACL_OPERATIONS,
    mayCreateTopics: true,
    topics: new Map(),
    groups: new Map(),
  },
}

export function actualTopic(name: string, configs: Readonly<Record<string, string>> = {}): ActualTopic {
  return {
    name,
    partitions: 2,
    replicaCounts: [{ replicationFactor: 2, observers: 0 }],
    configs: new Map(Object.entries(configs)),
  }
}

export function desiredOf(file: string | Uint8Array): DesiredState {
  const read = readApplyFile(Buffer.from(file))
  if ('problems' in read) throw new Error(`${JSON.stringify(read.problems)}\n${String(file)}`)
  return read.desired
}

export function planOf(
  file: string,
  actual: Partial<ActualState> = {},
  options: Partial<PlanOptions> = {},
): Plan {
  return planChanges(
    desiredOf(file),
    { ...EMPTY_CLUSTER, ...actual },
    { prune: [], pruneTopics: [], allowMassDelete: false, ...options },
  )
}

export function aclsOf(entries: string): readonly Acl[] {
  return desiredOf(`acls: [${entries}]`).acls!.map(({ value }) => value)
}

const YAML_TRAPS = [
  '1.10',
  '007',
  'no',
  'null',
  'true',
  '1e3',
  '0x1F',
  '1_000',
  '2024-01-01',
  '.inf',
  '...',
  'a.b',
  'a_b',
  'A.B',
  'dlq.a.b',
]
const oddNames = fc.oneof(
  fc.constantFrom(
    ...YAML_TRAPS,
    '*',
    '**',
    'a*',
    '~',
    '<<',
    '<default>',
    '#a',
    'a: b',
    '&a',
    "it's",
    '"',
    'a,b',
    'a,User:b',
    'User:a',
    'Group:a',
  ),
  fc.constantFrom(
    'CN=a,O=b',
    'CN=Ada Byron,OU=R\\, D',
    'spiffe://a/b',
    'DNS:a',
    'žluť',
    'a\u00a0b',
    'a\ufffd',
    '# End of vltava export.',
  ),
  fc.string({ unit: anyCharacter, minLength: 1, maxLength: 4 }),
  fc.string({ minLength: 1, maxLength: 6 }),
)
const optional = <Value>(values: fc.Arbitrary<Value>): fc.Arbitrary<Value | null> =>
  fc.option(values, { freq: 2 })
const configsOf = (
  values: Readonly<Record<string, readonly string[]>>,
): fc.Arbitrary<ReadonlyMap<string, string>> =>
  fc
    .record(
      Object.fromEntries(Object.entries(values).map(([name, texts]) => [name, fc.constantFrom(...texts)])),
      { requiredKeys: [] },
    )
    .map((configs) => new Map(Object.entries(configs as Record<string, string>)))

const topics = fc.record({
  name: fc
    .oneof(fc.constantFrom(...YAML_TRAPS), fc.stringMatching(/^[\w.-]{1,5}$/))
    .filter((name) => topicNameValidationError(name) === null),
  partitions: fc.integer({ min: 1, max: 3 }),
  replicaCounts: fc.tuple(
    fc.record({ replicationFactor: fc.constantFrom(1, 2), observers: fc.constantFrom(0, 1) }),
  ),
  configs: configsOf({
    'retention.ms': ['-1', '0', '1001', '90000', '604800000', '9007199254740991'],
    'retention.bytes': ['1000000', '1048577', '1099511627776'],
    'cleanup.policy': ['compact', 'compact,delete'],
    'min.cleanable.dirty.ratio': ['0', '0.25', '1.5e-7'],
    'min.insync.replicas': ['1'],
    'unclean.leader.election.enable': ['true', 'false'],
  }),
})

const acls = fc
  .record({
    principal: oddNames.map((name) => `User:${name}`),
    host: fc.constantFrom('*', '10.0.0.7', '::1', '10.0.0.0/8', '::/0'),
    permission: fc.constantFrom(...ACL_PERMISSIONS),
    resource: fc.constantFrom(...ACL_RESOURCES),
    name: oddNames,
    pattern: fc.constantFrom(...ACL_PATTERNS),
    operations: fc.oneof(
      fc.subarray([...ACL_OPERATIONS], { maxLength: 2 }),
      fc.constantFrom(['read', 'describe'] as const, ['write', 'describe', 'create'] as const),
    ),
  })
  .map(({ operations, ...acl }): Acl[] =>
    [...operations].map((operation) => ({
      ...acl,
      operation,
      name: acl.resource === 'cluster' ? CLUSTER_RESOURCE_NAME : acl.name,
    })),
  )

const rates = fc.constantFrom(1, 1000, 1024 ** 2, 2 ** 63)
const quotas = fc
  .oneof(
    fc.record({
      entity: fc.record({ user: optional(oddNames), clientId: optional(oddNames), ip: fc.constant(null) }),
      values: fc.record(
        { producer_byte_rate: rates, request_percentage: fc.constantFrom(12.5, 200, 1e-9) },
        { requiredKeys: ['producer_byte_rate'] },
      ),
    }),
    fc.record({
      entity: fc.record({
        user: fc.constant(null),
        clientId: fc.constant(null),
        ip: fc.constantFrom('<default>', '::1', '10.0.0.7'),
      }),
      values: fc.record({ connection_creation_rate: rates }),
    }),
  )
  .filter(
    ({ entity, values }: Quota) =>
      quotaChangeValidationError({ entity, values: toQuotaValueList(values), removed: [] }) === null,
  )

export interface ClusterContent {
  readonly topics: readonly ActualTopic[]
  readonly acls: readonly Acl[]
  readonly quotas: readonly Quota[]
  readonly brokerSettings: ReadonlyMap<string, string>
}

export const clusterContents: fc.Arbitrary<ClusterContent> = fc.record({
  topics: fc.uniqueArray(topics, { selector: ({ name }) => name, maxLength: 6 }),
  acls: fc
    .array(acls)
    .map((lists) =>
      [...new Map(lists.flat().map((acl) => [aclKey(acl), acl])).values()].filter(
        (acl) => aclValidationError(acl) === null,
      ),
    ),
  quotas: fc.uniqueArray(quotas, { selector: ({ entity }) => quotaKey(entity), maxLength: 6 }),
  brokerSettings: configsOf({
    'replica.lag.time.max.ms': ['20000', '30001'],
    'log.scrub.bytes.per.second': ['1048576'],
  }),
})
