import { describe, expect, it } from 'vitest'
import type { ActualState } from '../../../src/cli/apply/actual-state.ts'
import {
  changeLines,
  diffText,
  type Plan,
  type PlanOptions,
  PRUNE_KINDS,
} from '../../../src/cli/apply/changes.ts'
import { toRequests } from '../../../src/cli/apply/run-changes.ts'
import type { AclOperation } from '../../../src/model/acls.ts'
import type { Quota } from '../../../src/model/quotas.ts'
import { aclsOf, actualTopic, EMPTY_CLUSTER, planOf } from './states.ts'

const headlines = ({ changes }: Pick<Plan, 'changes'>): readonly string[] =>
  changes.map((change) => changeLines(change)[0]!)
const quotaOf = (user: string): Quota => ({
  entity: { user, clientId: null, ip: null },
  values: { producer_byte_rate: 1024 },
})
const allowing = (
  onTopic: readonly AclOperation[],
  cluster: readonly AclOperation[] = [],
): Partial<ActualState> => ({
  permissions: {
    ...EMPTY_CLUSTER.permissions,
    isEnforced: true,
    cluster,
    topics: new Map([
      ['a', onTopic],
      ['new', onTopic],
    ]),
  },
})

const CLUSTER: Partial<ActualState> = {
  topics: [
    actualTopic('a', { 'retention.ms': '-1' }),
    actualTopic('b.c'),
    actualTopic('dlq.a.g'),
    actualTopic('retry.a.g'),
  ],
  acls: aclsOf('{ allow: [x, y, z], operation: read, topic: a }'),
  quotas: ['x', 'y', 'z'].map(quotaOf),
  brokerSettings: new Map([
    ['log.cleaner.backoff.ms', '1000'],
    ['leader.replication.throttled.rate', '4096'],
  ]),
}
const MOST_OF_IT = `
brokerSettings: {}
topics: [{ name: a }]
acls: [{ allow: [x, y], operation: read, topic: a }]
quotas: [{ user: x, producer_byte_rate: 1KiB }, { user: y, producer_byte_rate: 1024 }]`

describe('the planner', () => {
  it('a file that lacks things -> no change, and they are listed', () => {
    expect(diffText(planOf(MOST_OF_IT, CLUSTER))).toMatchInlineSnapshot(`
      "Not in the file, and kept (see --prune topics):
        topic b.c
        topic dlq.a.g (a worker's topic, which only --prune-topic deletes)
        topic retry.a.g (a worker's topic, which only --prune-topic deletes)

      Not in the file, and kept (see --prune configs):
        topic a, retention.ms: -1

      Not in the file, and kept (see --prune acls):
        ACL allow User:z: read on topic a

      Not in the file, and kept (see --prune quotas):
        quotas of user z, producer_byte_rate: 1KiB

      Not in the file, and kept (see --prune broker-settings):
        log.cleaner.backoff.ms: 1s
      "
    `)
  })

  it.each([
    [{ prune: ['topics'] }, '- topic b.c'],
    [{ prune: ['configs'] }, '~ topic a\n    retention.ms: -1 -> -1 (default)'],
    [{ prune: ['acls'] }, '- ACL allow User:z: read on topic a'],
    [{ prune: ['quotas'] }, '~ quotas of user z\n    producer_byte_rate: 1KiB -> (not set)'],
    [{ prune: ['broker-settings'] }, '~ broker settings\n    log.cleaner.backoff.ms: 1s -> (not set)'],
    [{ pruneTopics: ['dlq.a.g', 'gone'] }, '- topic dlq.a.g'],
  ] as const)('%j -> deletes only that kind', (options, text) => {
    const { changes, problems } = planOf(MOST_OF_IT, CLUSTER, options)
    expect([changes.flatMap(changeLines).join('\n'), problems]).toEqual([text, []])
  })

  it.each<[string, Partial<ActualState>, Partial<PlanOptions>, RegExp]>([
    ['topics:\n- name: a\n  partitions: 1', {}, {}, /^3: Topic a has 2 partitions and cannot have fewer/],
    [
      'topics:\n- name: a\n  replicationFactor: 1',
      {},
      {},
      /^3: Topic a has replication factor 2, and the file would lower it.*--allow-fewer-replicas/,
    ],
    ['topics:\n- name: a\n  replicationFactor: 4', {}, {}, /^3: .*needs 4 brokers/],
    [
      'topics:\n- name: a\n  replicationFactor: 3',
      allowing(['describe']),
      {},
      /^null: .*"alter" on the cluster/,
    ],
    [
      'topics:\n- name: a\n  replicationFactor: 1',
      { topics: [actualTopic('a', { 'min.insync.replicas': '2' })] },
      { allowFewerReplicas: true },
      /^3: Topic a has min.insync.replicas 2/,
    ],
    ['topics:\n- name: a\n  replicationFactor: 2\n  observers: 1', {}, {}, /^4: .*promote or demote/],
    [
      'topics:\n- name: new\n  replicationFactor: 3\n  observers: 1',
      {},
      {},
      /^3: .*needs 4 brokers, but the cluster has 3/,
    ],
    ['topics:\n- name: a\n  partitions: 3', { brokersCount: 1 }, {}, /^3: .*needs 2 brokers/],
    ['topics:\n- name: new\n  partitions: 10000', {}, {}, /^null: The topics would have 30,016 replicas/],
    ['topics:\n- name: a\n  configs: { min.insync.replicas: 3 }', {}, {}, /^3: .*Write at most 2/],
    [
      'topics:\n- name: new\n  configs: { min.insync.replicas: 2 }',
      { brokersCount: 1 },
      {},
      /^3: .*Write at most 1/,
    ],
    ['topics:\n- name: B_c', {}, {}, /^2: The cluster has no topic B_c, but it has b.c/],
    ['topics:\n- name: a', {}, { pruneTopics: ['a'] }, /^2: The file lists a, but --prune-topic/],
    [
      'topics:\n- name: new',
      allowing(['create']),
      {},
      /^2: User:me lacks the permission "describe" on topic new/,
    ],
    ['topics:\n- name: new', allowing(['describe']), {}, /^2: .*"create"/],
    ['topics:\n- name: a\n  partitions: 3', allowing(['describe']), {}, /^3: .*"alter"/],
    [
      'topics: [{ name: a, configs: { segment.ms: 1h } }]',
      allowing(['describe']),
      {},
      /^1: .*"describe-configs"/,
    ],
    [
      'topics: [{ name: a, configs: { segment.ms: 1h } }]',
      allowing(['describe', 'describe-configs']),
      {},
      /^1: .*"alter-configs"/,
    ],
    ['topics: []', allowing(['describe']), { pruneTopics: ['a'] }, /^null: .*"delete"/],
    ['acls: [{ allow: q, operation: read, topic: a }]', allowing([]), {}, /^null: .*"alter" on the cluster/],
    [
      'acls: [{ deny: "*", operation: all, cluster: true }]',
      allowing([], ['alter']),
      {},
      /^1: This ACL would stop User:me/,
    ],
    [
      'quotas: []',
      { quotas: { reason: 'Not allowed.' } },
      {},
      /^null: The section quotas cannot be compared.*Not allowed/,
    ],
    [
      'quotas:\n- { user: "CN=a,O=b", request_percentage: 1 }\n- { user: "cn=a, o=b", request_percentage: 1 }',
      {},
      {},
      /^3: Line 2 .*another spelling/,
    ],
    ['topics: []', {}, { prune: ['acls'] }, /^null: --prune acls needs the section acls/],
    [
      'acls: []\ntopics:',
      {},
      { prune: ['topics'], allowMassDelete: true },
      /^null: --prune topics needs the section topics/,
    ],
    ['topics: []', {}, { prune: ['topics'] }, /^null: Pruning would delete 2 of the 2 topics/],
    [
      'acls: [{ allow: x, operation: read, topic: a }]',
      {},
      { prune: ['acls'] },
      /^null: Pruning would delete 2 of the 3 ACLs/,
    ],
    [
      'quotas: []',
      { quotas: [quotaOf('x')] },
      { prune: ['quotas'] },
      /^null: Pruning would delete 1 of the 1 quotas/,
    ],
  ])('%j, case %# -> refused', (file, actual, options, problem) => {
    const { problems } = planOf(file, { ...CLUSTER, ...actual }, options)
    expect(problems.map(({ line, message }) => `${line}: ${message}`)).toEqual([
      expect.stringMatching(problem),
    ])
  })

  it("many workers' topics -> they do not hide that most other topics would be deleted", () => {
    const topics = ['a', 'b', 'c', 'dlq.a.g', 'retry.a.g'].map((name) => actualTopic(name))
    expect(planOf('topics: [{ name: a }]', { topics }, { prune: ['topics'] }).problems).toHaveLength(1)
  })

  it.each([
    [{}, 'retention.ms: 1d', /older than 1 d/],
    [{}, 'retention.ms: 7', /older than 7 ms/],
    [{}, 'retention.ms: 8d', /^$/],
    [{}, 'retention.ms: -1', /^$/],
    [{}, 'retention.bytes: 1GiB', /beyond 1 GiB/],
    [{}, 'cleanup.policy: compact', /^Compaction will delete all but/],
    [{ 'cleanup.policy': 'compact' }, 'cleanup.policy: delete', /older than 7 d/],
    [{ 'cleanup.policy': 'compact' }, 'retention.ms: 1s', /^$/],
    [{ 'remote.storage.enable': 'true' }, 'remote.storage.enable: false', /only in the object store/],
    [{}, 'unclean.leader.election.enable: true', /lose acknowledged/],
  ])('configs %j, then %s -> the warning %s', (before, config, warning) => {
    const { changes } = planOf(`topics: [{ name: a, configs: { ${config} } }]`, {
      topics: [actualTopic('a', before)],
    })
    expect(changes).toMatchObject([{ deletesRecords: !warning.test('') }])
    expect(changes[0]!.warnings.join()).toMatch(warning)
  })

  it('the caller replaces its own ACL -> denies first, and its removal in the last request', () => {
    const acls = aclsOf(
      '{ deny: eve, operation: all, cluster: true }, { allow: "*", operation: all, cluster: true }, { allow: x, operation: read, topic: a }',
    )
    const file =
      'acls: [{ allow: next, operation: all, cluster: true }, { deny: y, operation: read, topic: a }]\ntopics: [{ name: new }]'
    const { changes } = planOf(
      file,
      { acls, ...allowing(['describe', 'create'], ['alter']) },
      { prune: ['acls'], allowMassDelete: true },
    )
    expect(toRequests(changes).map((request) => headlines({ changes: [...request] }))).toEqual([
      ['+ topic new: 1 partition, replication factor 3'],
      ['+ ACL deny User:y: read on topic a', '+ ACL allow User:next: all on the cluster'],
      ['- ACL allow User:x: read on topic a'],
      ['- ACL allow User:*: all on the cluster', '- ACL deny User:eve: all on the cluster'],
    ])
  })

  it('a certificate subject in another spelling -> pruning does not remove what the file wants', () => {
    const file =
      'acls: [{ deny: "cn=a, o=b", operation: read, topic: a }]\nquotas: [{ user: "cn=a, o=b", producer_byte_rate: 1024 }]'
    const actual = {
      acls: aclsOf('{ deny: "CN=a,O=b", operation: read, topic: a }'),
      quotas: [quotaOf('CN=a,O=b')],
    }
    expect(headlines(planOf(file, actual, { prune: PRUNE_KINDS }))).toEqual([
      '+ ACL deny User:cn=a, o=b: read on topic a',
    ])
  })
})
