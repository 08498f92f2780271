// The pure decisions of a migration: the plan, MirrorMaker's properties and the verdict.
import { describe, expect, it } from 'vitest'
import type { DescribedConfig, KafkaAcl } from '../../../src/cli/kafka-client/admin-calls.ts'
import { parseProperties } from '../../../src/cli/kafka-client/java-properties.ts'
import type { LogOffsets } from '../../../src/cli/kafka-client/partition-logs.ts'
import { type Comparison, EMPTY_TALLY } from '../../../src/cli/migrate/comparison.ts'
import { mirrorProperties } from '../../../src/cli/migrate/migration-files.ts'
import { type Inventory, type MigrationPlan, planMigration } from '../../../src/cli/migrate/plan.ts'
import { parseSelection, selectTopics } from '../../../src/cli/migrate/sides.ts'
import type { DescribedTopic, SideSnapshot, Snapshot } from '../../../src/cli/migrate/snapshot.ts'
import { CONFIGS_DURING_COPY } from '../../../src/cli/migrate/topic-configs.ts'
import { judge } from '../../../src/cli/migrate/verdict.ts'

type Values = Readonly<Record<string, string>>

function topic(own: Values = {}, more: Partial<DescribedTopic> = {}, inherited: Values = {}): DescribedTopic {
  const entries = (values: Values, origin: DescribedConfig['origin']) =>
    Object.entries(values).map(([name, value]) => [name, { value, origin }] as const)
  const defaults = {
    'cleanup.policy': 'delete',
    'retention.ms': '1000',
    'retention.bytes': '-1',
    'segment.ms': '5',
    'delete.retention.ms': '7',
  }
  const configs = new Map([
    ...entries(defaults, 'default'),
    ...entries(inherited, 'broker'),
    ...entries(own, 'topic'),
  ])
  return { name: 't', id: 'id', isInternal: false, replicationFactor: 3, leaders: [1], configs, ...more }
}

describe('planMigration', () => {
  const ACL: KafkaAcl = {
    principal: 'User:a',
    host: '*',
    operation: 'read',
    permission: 'allow',
    resource: 'topic',
    name: 't',
    pattern: 'literal',
  }
  const plan = (more: Partial<Inventory>, copiesAcls = true): MigrationPlan =>
    planMigration(
      {
        topics: [topic()],
        groups: [],
        acls: [],
        users: [],
        quotas: [],
        hasTransactions: false,
        targetTopics: new Map(),
        targetBrokers: 3,
        ...more,
      },
      { copiesAcls },
    )
  const existing = (own: Values, more: Partial<DescribedTopic> = {}): Partial<Inventory> => ({
    targetTopics: new Map([['t', topic({ ...CONFIGS_DURING_COPY, ...own }, more)]]),
  })

  it("configs from the source's brokers and defaults -> set on the topic if they decide what it keeps", () => {
    const inherited = {
      'cleanup.policy': 'compact,delete',
      'retention.ms': '-1',
      'compression.type': 'zstd',
      preallocate: 'true',
    }
    expect(plan({ topics: [topic({}, {}, inherited)] }).topics[0]!.configs).toEqual({
      ...{ 'cleanup.policy': 'compact,delete', 'retention.ms': '-1', 'retention.bytes': '-1' },
      ...{ 'delete.retention.ms': '7', 'compression.type': 'zstd', ...CONFIGS_DURING_COPY },
    })
  })

  it('configs that would alter or refuse copied records -> held back until the switch', () => {
    const own = { 'message.timestamp.type': 'LogAppendTime', 'max.message.bytes': '2000' }
    const [planned] = plan({ topics: [topic({ ...own, 'message.timestamp.difference.max.ms': '9' })] }).topics
    expect(planned!.configs).toMatchObject(CONFIGS_DURING_COPY)
    expect(planned!.configsAfterSwitch).toEqual({
      ...own,
      'message.timestamp.before.max.ms': '9',
      'message.timestamp.after.max.ms': '9',
    })
  })

  it.each<[string[], string[], Partial<Inventory>]>([
    [[], [], {}],
    [['fewer-replicas'], [], { targetBrokers: 1 }],
    [['name-not-mirrored'], [], { topics: [topic({}, { name: '__t' })] }],
    [['large-records'], [], { topics: [topic({}, {}, { 'max.message.bytes': '9000000' })] }],
    [['tiered-storage', 'config-dropped'], [], { topics: [topic({ 'remote.storage.enable': 'true' })] }],
    [['retention-bytes'], [], { topics: [topic({ 'retention.bytes': '5' })] }],
    [
      ['transactions', 'users', 'quotas'],
      [],
      { hasTransactions: true, users: ['a'], quotas: { unreadable: 'denied.' } },
    ],
    [
      ['share-groups', 'streams-groups'],
      [],
      { groups: ['share', 'streams'].map((type) => ({ name: type, type, isActive: false })) },
    ],
    [
      ['acl-invalid'],
      [],
      {
        acls: [
          { ...ACL, resource: 'delegation-token' },
          { ...ACL, principal: 'Group:a' },
        ],
      },
    ],
    [[], ['deny-acl-invalid'], { acls: [{ ...ACL, principal: 'Group:a', permission: 'deny' }] }],
    [[], ['acls-unreadable'], { acls: { unreadable: 'denied.' } }],
    [[], [], existing({})],
    [['config-differs'], [], existing({ 'retention.ms': '-1' })],
    [[], ['config-conflict'], existing({ 'retention.ms': '999' })],
    [[], ['config-conflict'], existing({ 'cleanup.policy': 'compact' })],
    [[], ['config-conflict'], existing({ 'message.timestamp.type': 'LogAppendTime' })],
    [[], ['partition-count'], existing({}, { leaders: [1, 1] })],
    [
      ['config-differs'],
      ['key-index-missing'],
      { ...existing({}), topics: [topic({ 'key.index': 'true' })] },
    ],
    [
      ['key-index-partitioner'],
      [],
      { ...existing({ 'key.index': 'true' }, { leaders: [1, 1] }), topics: [topic({}, { leaders: [1, 1] })] },
    ],
  ])('case %# -> warnings %j, blockers %j', (warnings, blockers, inventory) => {
    const result = plan(inventory)
    expect([result.warnings, result.blockers].map(({ list }) => list.map(({ code }) => code))).toEqual([
      warnings,
      blockers,
    ])
  })

  it('ACLs -> DENY first', () => {
    expect(
      plan({ acls: [ACL, { ...ACL, permission: 'deny' }] }).acls.map(({ permission }) => permission),
    ).toEqual(['deny', 'allow'])
  })
})

it("selectTopics: leaves out only the brokers' and MirrorMaker's own topics", () => {
  const kept = ['__mine', 'a-heartbeats', 'a.internal', 'a.replica', 'kafka.b-heartbeats']
  const names = [
    ...kept,
    '__consumer_offsets',
    'mm2-offsets.x.internal',
    'x.checkpoints.internal',
    'kafka.a-heartbeats',
  ]
  const topics = new Map(names.map((name) => [name, topic({}, { name })]))
  const cluster = {
    name: 'Kafka',
    metadata: { clusterId: null, controllerId: 1, brokers: new Map(), topics },
  }
  const select = (options: Parameters<typeof parseSelection>[0]): string[] =>
    selectTopics(cluster, parseSelection(options)).map(({ name }) => name)
  expect(select({})).toEqual(kept)
  expect(select({ topics: ['a.*,__mine'], excludeTopics: ['*replica'] })).toEqual(['__mine', 'a.internal'])
  expect(() => select({ topics: ['a.*', 'typo'] })).toThrow('no topic matching "typo"')
})

it('mirrorProperties: names are literal patterns, and secrets are only referred to', () => {
  const security = new Map([
    ['sasl.mechanism', 'PLAIN'],
    ['sasl.jaas.config', 'hunter2'],
    ['ssl.key.password', 'hunter2'],
  ])
  const { properties, secrets } = mirrorProperties({
    source: { alias: 'kafka', bootstrap: 'k:1', brokers: 5, security },
    target: { alias: 'vltava', bootstrap: 'v:1', brokers: 2, security: new Map() },
    topics: ['a.b', '__c', '-d'],
    excludedGroups: ['x,(y)\n*'],
    secretsPath: '/m/secrets',
  })
  expect(properties).not.toContain('hunter2')
  expect(Object.fromEntries(parseProperties(properties))).toMatchObject({
    'kafka->vltava.topics': 'a\\.b,-d',
    'kafka->vltava.groups.exclude': 'x\\x2c\\x28y\\x29\\x0a.*',
    'kafka.sasl.jaas.config': `$\{file:/m/secrets:kafka.sasl.jaas.config}`,
    'offset.storage.replication.factor': '2',
  })
  expect(secrets).toBe('kafka.sasl.jaas.config=hunter2\nkafka.ssl.key.password=hunter2\n')
})

describe('judge', () => {
  interface SideCase {
    readonly topic?: DescribedTopic | null
    readonly log?: Partial<LogOffsets>
    readonly committed?: number | null
    readonly isActive?: boolean
  }
  type Case = { readonly source?: SideCase; readonly target?: SideCase }

  function side({
    topic: described = topic(),
    log,
    committed = 5,
    isActive = false,
  }: SideCase = {}): SideSnapshot {
    const offsets = committed === null ? [] : [{ topic: 't', partition: 0, offset: committed, metadata: '' }]
    return {
      topics: new Map(described === null ? [] : [['t', described]]),
      logs: new Map(
        described === null ? [] : [['t/0', { startOffset: 0, endOffset: 9, highWatermark: 9, ...log }]],
      ),
      groups: new Map([['g', { isActive, offsets }]]),
    }
  }
  const snapshot = ({ source, target }: Case): Snapshot => ({
    source: side(source),
    target: side(target),
    extraTopics: [],
    isMirrorRunning: false,
  })
  const compacted = (log: Partial<LogOffsets>): Case => {
    const described = topic({ 'cleanup.policy': 'compact' })
    return { source: { topic: described, log }, target: { topic: described } }
  }
  const always = (given: Case): [Case, Case] => [given, given]

  it.each<[string[], [Case, Case], Partial<Comparison>]>([
    [[], always({}), {}],
    [[], always({ target: { committed: 2 } }), {}],
    [['offset-skips'], always({ target: { committed: 6 } }), {}],
    [['offset-missing'], always({ target: { committed: null } }), {}],
    [['offset-missing'], always({ target: { committed: 2, log: { startOffset: 3 } } }), {}],
    [['unread-records-lost'], always({}), { translations: new Map([[5, null]]) }],
    [['offset-only-on-target'], always({ source: { committed: null } }), {}],
    [[], always({ source: { committed: null }, target: { committed: 0 } }), {}],
    [[], always({}), { unverified: 1 }],
    [['records-only-on-target'], always({}), { unverified: 1, doubt: 'it is new' }],
    [['records-only-on-target'], always({}), { status: 'behind', unverified: 1, doubt: 'it is new' }],
    [['open-transaction-on-target'], always({ target: { log: { highWatermark: 10 } } }), {}],
    [['group-active'], always({ source: { isActive: true } }), {}],
    [['group-active'], [{ source: { committed: null } }, {}], {}],
    [['group-active-on-target'], always({ target: { isActive: true } }), {}],
    [['source-written'], [{}, { source: { log: { highWatermark: 10 } } }], {}],
    [
      ['records-differ', 'source-written'],
      [{}, { source: { log: { highWatermark: 10 } } }],
      { status: 'different' },
    ],
    [['source-written'], [compacted({}), compacted({ highWatermark: 10 })], { status: 'different' }],
    [[], always({ source: { committed: null }, target: { committed: null } }), {}],
    [['open-transaction'], always({ source: { log: { highWatermark: 10 } } }), {}],
    [['target-changed'], [{}, { target: { log: { startOffset: 1 } } }], {}],
    [['topics-changed'], [{}, { target: { topic: topic({}, { id: 'recreated' }) } }], {}],
    [['topics-changed'], [{ source: { topic: null } }, {}], {}],
    [['partition-count'], always({ target: { topic: topic({}, { leaders: [1, 1] }) } }), {}],
    [['config-conflict'], always({ target: { topic: topic({ 'retention.bytes': '1' }) } }), {}],
    [['records-differ'], always({}), { status: 'different' }],
    [['copy-behind'], always({}), { status: 'behind' }],
    [['not-compared'], always({}), { status: 'unknown' }],
  ])('case %# -> %j', (codes, [before, after], comparison) => {
    const equal: Comparison = { ...EMPTY_TALLY, status: 'equal', detail: '', translations: new Map([[5, 5]]) }
    const { problems } = judge(
      snapshot(before),
      new Map([['t/0', { ...equal, ...comparison }]]),
      snapshot(after),
    )
    expect(problems.map(({ code }) => code)).toEqual(codes)
  })
})
