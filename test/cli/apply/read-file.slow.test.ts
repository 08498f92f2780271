import { describe, expect, it } from 'vitest'
import { plainConfigs } from '../../../src/cli/apply/apply-file.ts'
import { readApplyFile } from '../../../src/cli/apply/read-file.ts'
import { aclsOf, desiredOf } from './states.ts'

function problemsOf(file: string | Uint8Array): readonly string[] {
  const read = readApplyFile(Buffer.from(file))
  return 'problems' in read ? read.problems.map(({ line, message }) => `${line}: ${message}`) : []
}

const TOPIC = 'topics:\n  - name: a\n'
const names = (count: number): string => Array.from({ length: count }, (_, i) => `n${i}`).join(', ')

describe('reading an apply file', () => {
  it('units, lists and case -> the values that brokers store', () => {
    const [topic] = desiredOf(
      `${TOPIC}    configs: { retention.ms: 7d, segment.bytes: 10MiB, cleanup.policy: [Delete, compact] }`,
    ).topics!
    expect(Object.fromEntries(plainConfigs(topic!.configs))).toEqual({
      'retention.ms': '604800000',
      'segment.bytes': '10485760',
      'cleanup.policy': 'compact,delete',
    })
  })

  it.each(['1.10', '007', 'no', 'true', '1e3', '0x1F', '2024-01-01', '"null"'])(
    'the topic name %s -> stays as written',
    (name) => {
      expect(desiredOf(`topics: [{ name: ${name} }]`).topics![0]!.name).toBe(name.replaceAll('"', ''))
    },
  )

  const FILE = `${TOPIC}acls:\n  - { allow: žofie, operation: read, topic: a }\n`
  it.each([
    ['a BOM', Buffer.from(`\ufeff${FILE}`)],
    ['CRLF', Buffer.from(FILE.replaceAll('\n', '\r\n'))],
    ['CR', Buffer.from(FILE.replaceAll('\n', '\r'))],
    ['UTF-16LE', Buffer.from(`\ufeff${FILE}`, 'utf16le')],
    ['UTF-16BE', Buffer.from(FILE, 'utf16le').swap16()],
    ['an empty last document', Buffer.from(`${FILE}...\n--- # b.yaml\n# none\n---\n`)],
    ['a blank section', Buffer.from(`${FILE}quotas:\n`)],
  ])('%s -> the same state', (_, bytes) => {
    expect(desiredOf(bytes)).toEqual(desiredOf(FILE))
  })

  it('empty documents first -> skipped, and lines keep their numbers', () => {
    expect(desiredOf(`---\n# Source: a.yaml\n---\n${TOPIC}`).topics).toMatchObject([{ name: 'a', line: 5 }])
  })

  it.each([
    `${TOPIC}    partitions: N`,
    `${TOPIC}    configs: { retention.ms: N }`,
    'brokerSettings: { log.retention.hours: N }',
    'quotas: [{ user: 1e2, producer_byte_rate: N }]',
  ])('%j with a generated number -> read if it is whole and has one meaning', (file) => {
    for (const number of ['1.2e+02', '12E1', '120.0', '"1.2e+02"'])
      expect(desiredOf(file.replace('N', number))).toEqual(desiredOf(file.replace('N', '120')))
    for (const number of ['120.5', '1.25e1', '120.000', '1e999'])
      expect(problemsOf(file.replace('N', number)), number).toHaveLength(1)
  })

  it('anchors and merge keys -> shared values, which own keys override', () => {
    const { topics } = desiredOf(
      'x-base: &base { partitions: 3, observers: 1 }\ntopics:\n  - { partitions: 5, <<: *base, name: a }',
    )
    expect(topics).toMatchObject([
      { name: 'a', partitions: { value: 5, line: 3 }, observers: { value: 1, line: 1 } },
    ])
  })

  it('the shorthands of acl add -> one ACL for each combination', () => {
    const acls = aclsOf(
      '{ allow: [a, "CN=b,O=c"], role: consumer, topic: t.*, group: "*" }, { allow: a, operation: DESCRIBE, topic: t.* }',
    )
    expect(acls).toHaveLength(6)
    expect(acls).toContainEqual({
      principal: 'User:CN=b,O=c',
      host: '*',
      permission: 'allow',
      operation: 'describe',
      resource: 'topic',
      name: 't.',
      pattern: 'prefixed',
    })
  })

  it('role: worker -> also the ACLs of its dead-letter and retry topics', () => {
    const acls = aclsOf('{ allow: a, role: worker, topic: t, group: g }')
    expect(new Set(acls.map(({ name }) => name))).toEqual(new Set(['t', 'g', 'dlq.t.g', 'retry.t.g']))
  })

  it.each([
    ['', /^null: The file is empty/],
    ['# nothing\ntopics:\n', /^null: The file is empty/],
    ['- name: a', /^1: The file must have keys and values/],
    ['topic: []', /^1: Unknown key "topic". Did you mean topics\?/],
    ['topics: []\ntopics: []', /^2: topics is set in line 1 already/],
    ['topics: []\n---\nacls: []', /^2: .*a second document/],
    ['topics:\n\t- name: a', /^2: .*tab/],
    ['topics:\n  a: {}', /^2: topics must be a list, with entries such as "- name: orders"/],
    ['%YAML 1.1\n---\ntopics: !!omap [a: 1]', /^3: This is not valid YAML/],
    [`topics: ${'['.repeat(20_000)}`, /^1: .*nested too deeply: the limit is 100 levels/],
    [`topics:\n${'- '.repeat(101)}a`, /^2: .*nested too deeply/],
    [`topics: [${'a,'.repeat(1_000_000)}]`, /^null: The file has more than 1,000,000 keys/],
    ['topics: [a]', /^1: A topic must have keys and values/],
    ['topics:\n  - name: null', /^2: name has no value.*write "null" in quotes/],
    ['topics:\n  - name: *', /^2: .*needs quotes/],
    ['topics:\n  - name: "*"', /^2: Topic name "\*" may hold only/],
    ['topics:\n  - name: *.eu', /^2: No anchor &.eu .* put it in quotes/],
    ['topics: &a [*a]', /^1: No anchor &a ends before/],
    ['topics:\n  - name: {{ name }}', /^2: A key must be text/],
    ['topics:\n  - name: __consumer_offsets', /^2: .*reserved/],
    ['topics:\n  - partitions: 1', /^2: This topic has no name/],
    [`${TOPIC}  - name: a`, /^3: Topic a is in line 2 already/],
    [`${TOPIC}    partitions: 0`, /^3: partitions: must be an integer from 1 to 10000/],
    [`${TOPIC}    partitions:`, /^3: partitions has no value/],
    [`${TOPIC}    replication-factor: 1`, /^3: .*Did you mean replicationFactor\?/],
    [`${TOPIC}    __proto__: 1`, /^3: Unknown key "__proto__"/],
    [`${TOPIC}    retention.ms: 1d`, /^3: .*below "configs:"/],
    [`${TOPIC}    configs: { retension.ms: 1d }`, /^3: .*Did you mean retention.ms\?/],
    [`${TOPIC}    configs: { retention.ms: 1MiB }`, /^3: retention.ms must be .*a duration such as/],
    [`${TOPIC}    configs: { segment.bytes: 1 }`, /^3: segment.bytes must be .* from 14 /],
    ['brokerSettings: { cluster.secret: hunter2 }', /^1: cluster.secret needs a restart(?!.*hunter2)/],
    ['acls: [{ principal: a }]', /^1: .*with allow or deny/],
    ['acls: [{ allow: a, deny: b, role: consumer, topic: t }]', /^1: An ACL needs either allow or deny/],
    ['acls: [{ allow: a, topic: t }]', /^1: An ACL needs either role or operation/],
    ['acls: [{ deny: a, operation: read }]', /^1: An ACL needs topic/],
    ['acls: [{ deny: [], operation: read, topic: t }]', /^1: deny is an empty list/],
    ['acls: [{ allow: a, host: , operation: read, topic: t }]', /^1: host has no value/],
    ['acls: [{ allow: a, host: example.com, role: producer, topic: t }]', /^1: A host is one IP address/],
    ['acls: [{ deny: a, operation: read, group: "g, h" }]', /^1: .*several groups/],
    ['acls: [{ deny: "a, b", operation: read, topic: t }]', /^1: .*several principals/],
    ['acls: [{ deny: a, operation: read, topic: "t,u" }]', /^1: .*several topics/],
    ['acls: [{ allow: a, operation: all, cluster: false }]', /^1: cluster can only be true/],
    ['acls: [{ allow: a, operation: read, cluster: true }]', /^1: The cluster has no operation read/],
    [
      'acls: [{ allow: a, role: worker, topic: t.*, group: g }]',
      /^1: A worker needs topic and group without/,
    ],
    ['acls: [{ allow: a, role: producer, group: g }]', /^1: A producer has no use for group/],
    [
      `acls: [{ allow: [${names(300)}], operation: read, topic: [${names(300)}] }]`,
      /^1: .*more than 50,000 ACLs/,
    ],
    ['quotas: [{ user: a }]', /^1: This entry sets no quota/],
    ['quotas: [{ user: a, producer_byte_rate: 1.000 }]', /^1: producer_byte_rate must be a number above 0/],
    ['quotas: [{ user: a, connection_creation_rate: 1 }]', /^1: .*addresses only/],
    [
      'quotas:\n  - { user: a, request_percentage: 1 }\n  - { user: "User:a", request_percentage: 2 }',
      /^3: Line 2 has quotas for the same entity/,
    ],
    [`# Written by vltava export.\n${TOPIC}`, /^3: The file seems cut off/],
    [
      Buffer.from('# é\nacls: [{ deny: rené, operation: read, topic: t }]', 'latin1'),
      /^2: This line is not UTF-8/,
    ],
  ])('bad file %# -> one problem with its line and fix', (file, problem) => {
    expect(problemsOf(file)).toEqual([expect.stringMatching(problem)])
  })

  it('%YAML 1.1 -> merge keys work, and names stay as written', () => {
    const { topics } = desiredOf('%YAML 1.1\n---\ntopics: [{ <<: { partitions: 2 }, name: 010 }]')
    expect(topics).toMatchObject([{ name: '010', partitions: { value: 2 } }])
  })

  it('several mistakes -> all are reported', () => {
    const file =
      'topics:\n  - name: a b\n    partition: 1\nquotas:\n  - ip: x\n    connection_creation_rate: 1'
    expect(problemsOf(file).map((problem) => problem[0])).toEqual(['3', '2', '5'])
  })

  it('an alias bomb -> refused without expanding it', () => {
    const levels = Array.from({ length: 30 }, (_, i) => `x-${i + 1}: &a${i + 1} [${`*a${i}, `.repeat(9)}]`)
    expect(problemsOf(['x-0: &a0 a', ...levels, 'topics: *a30'].join('\n'))).toEqual([
      expect.stringMatching(/^8: With its aliases expanded/),
    ])
  })
})
