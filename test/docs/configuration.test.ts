// Holds docs/reference/configuration.md to the tables of settings.

import { describe, expect, it } from 'vitest'
import { resolveConsumerOptions } from '../../src/client/consumer/consumer-options.ts'
import { resolveProducerOptions } from '../../src/client/producer/producer-options.ts'
import { allowedValues, type TopicSetting } from '../../src/core/metadata/settings/config-values.ts'
import {
  allowedGroupConfigValues,
  GROUP_CONFIGS,
  type GroupConfigSpec,
  nodeSettingOfGroupConfig,
} from '../../src/core/metadata/settings/group-configs.ts'
import {
  isDynamicSetting,
  NODE_SETTINGS,
  type NodeSetting,
  type NodeSettingName,
} from '../../src/core/metadata/settings/node-settings.ts'
import { TOPIC_SETTINGS } from '../../src/core/metadata/settings/topic-configs.ts'
import {
  DEFAULT_TARGETS,
  defaultNamesOf,
  isTopicDefault,
  TOPIC_DEFAULTS,
} from '../../src/core/metadata/settings/topic-defaults.ts'
import { environmentVariable } from '../../src/server/setting-names.ts'
import { expectGenerated, readDocument } from './documents.ts'
import { code, table } from './markdown.ts'
import { readableRange, readableValue } from './readable-values.ts'

const path = 'docs/reference/configuration.md'
const settings = Object.entries(NODE_SETTINGS) as [NodeSettingName, NodeSetting][]

function defaultOf(row: NodeSetting): string {
  if (row.type === 'integer') return readableValue(row.fallback, row.unit)
  if (row.fallback === null) return 'not set'
  return row.fallback === '' ? 'empty' : code(row.fallback)
}

function changeOf(name: NodeSettingName, row: NodeSetting): string {
  if (isDynamicSetting(name)) return 'dynamic'
  return row.clusterWide ? 'restart, same on all nodes' : 'restart'
}

function defaultOfTopic(row: TopicSetting): string {
  if (row.default === '') return 'empty'
  // In a compression level or a config of tiered storage, a negative number does not mean "no limit".
  const isQuantity =
    row.type === 'integer' && (row.default >= 0 || (row.unit !== 'count' && row.inert === undefined))
  return isQuantity ? readableValue(row.default, row.unit) : code(row.default)
}

const producer = resolveProducerOptions({})
const consumer = resolveConsumerOptions({ topic: 'orders' })
const ofNode = (name: NodeSettingName): string => defaultOf(NODE_SETTINGS[name])
const ofTopic = (name: keyof typeof TOPIC_SETTINGS): string => defaultOfTopic(TOPIC_SETTINGS[name])

interface Difference {
  readonly name: string
  /** Of the client, whose options have names of their own. */
  readonly option?: string
  readonly ours: string
  readonly kafka: string
  readonly reason: string
}

/** Where a default is not that of Kafka 4. */
const DIFFERENCES: readonly Difference[] = [
  {
    name: 'min.insync.replicas',
    ours: ofTopic('min.insync.replicas'),
    kafka: '1',
    reason: 'A single copy does not survive the loss of a broker.',
  },
  {
    name: 'flush.messages',
    ours: ofTopic('flush.messages'),
    kafka: 'none',
    reason: 'No acknowledged record is lost if all brokers lose power.',
  },
  {
    name: 'message.timestamp.after.max.ms',
    ours: ofTopic('message.timestamp.after.max.ms'),
    kafka: '1 hour',
    reason: 'A producer whose clock is ahead can still write.',
  },
  {
    name: 'broker.session.timeout.ms',
    ours: ofNode('broker.session.timeout.ms'),
    kafka: '9 s',
    reason: 'A silent broker is replaced sooner.',
  },
  {
    name: 'broker.heartbeat.interval.ms',
    ours: ofNode('broker.heartbeat.interval.ms'),
    kafka: '2 s',
    reason: 'The session timeout is shorter.',
  },
  {
    name: 'offsets.topic.num.partitions',
    ours: ofNode('offsets.topic.num.partitions'),
    kafka: '50',
    reason: 'The first group starts sooner, and more commits share an fsync.',
  },
  {
    name: 'group.initial.rebalance.delay.ms',
    ours: ofNode('group.initial.rebalance.delay.ms'),
    kafka: '3 s',
    reason: 'A classic group starts reading sooner. Members that join later cause one more rebalance.',
  },
  {
    name: 'group.consumer.assignment.interval.ms',
    ours: ofNode('group.consumer.assignment.interval.ms'),
    kafka: '1 s',
    reason: 'Members get their partitions at once. Large groups are rate-limited automatically.',
  },
  ...(['group.max.size', 'group.consumer.max.size'] as const).map((name) => ({
    name,
    ours: ofNode(name),
    kafka: 'none',
    reason: 'Every change of the members recomputes the whole assignment.',
  })),
  {
    name: 'group.share.assignment.interval.ms',
    ours: ofNode('group.share.assignment.interval.ms'),
    kafka: '1 s',
    reason: 'Members get their partitions at once. Large groups are rate-limited automatically.',
  },
  {
    name: 'group.share.max.size',
    ours: ofNode('group.share.max.size'),
    kafka: '200',
    reason: 'Native workers count too, and need no assignment.',
  },
  {
    name: 'errors.deadletterqueue.copy.record.enable',
    ours: code(String(GROUP_CONFIGS['errors.deadletterqueue.copy.record.enable']!.default)),
    kafka: '`false`',
    reason: 'A dead letter can be replayed after retention has deleted its record.',
  },
  {
    name: 'replica.fetch.max.bytes',
    ours: ofNode('replica.fetch.max.bytes'),
    kafka: '1 MiB',
    reason: 'Batches are larger, so a follower needs fewer fetches.',
  },
  {
    name: 'batch.size',
    option: 'batchBytes',
    ours: readableValue(producer.batchBytes, 'bytes'),
    kafka: '16 KiB',
    reason:
      'Each replica fsyncs each batch, so larger batches give more throughput. Batches grow only under load.',
  },
  {
    name: 'linger.ms',
    option: 'lingerMs',
    ours: readableValue(producer.lingerMs, 'ms'),
    kafka: '5 ms',
    reason: 'Records accumulate anyway while a batch is in flight.',
  },
  {
    name: 'max.request.size',
    option: 'maxRequestBytes',
    ours: readableValue(producer.maxRequestBytes, 'bytes'),
    kafka: '1 MiB',
    reason: 'The topic sets the limit (`max.message.bytes`).',
  },
  {
    name: 'retry.backoff.ms',
    option: 'retryBackoffMs',
    ours: readableValue(producer.retryBackoffMs, 'ms'),
    kafka: '100 ms',
    reason: 'A failover takes only a few hundred milliseconds.',
  },
  {
    name: 'auto.offset.reset',
    option: 'autoOffsetReset',
    ours: code(consumer.autoOffsetReset),
    kafka: code('latest'),
    reason: 'Records are never skipped without an error.',
  },
  {
    name: 'fetch.max.bytes',
    option: 'maxBytes',
    ours: readableValue(consumer.maxBytes, 'bytes'),
    kafka: '50 MiB',
    reason: 'Short messages keep a connection responsive.',
  },
]

describe('docs/reference/configuration.md', () => {
  it('the settings of a node: as in the code', () => {
    const rows = settings
      .filter(([name]) => !isTopicDefault(name))
      .map(([name, row]) => [
        code(name),
        defaultOf(row),
        row.type === 'integer' ? readableRange(row) : (row.pattern?.meaning ?? 'text'),
        changeOf(name, row),
        row.doc,
      ])
    const body = table(['Setting', 'Default', 'Allowed', 'Change', 'Meaning'], rows)
    expectGenerated({ path, name: 'node-settings', body })
  })

  it.each([
    ['topic-settings', undefined],
    ['topic-hints', 'hint'],
    ['topic-missing-features', 'missing-feature'],
  ])('the configs of a topic, section %s: as in the code', (section, inert) => {
    const rows = (Object.entries(TOPIC_SETTINGS) as [string, TopicSetting][])
      .filter(([, row]) => row.inert === inert)
      .map(([name, row]) => [
        code(name),
        defaultOfTopic(row),
        row.type === 'integer' && row.unit !== 'count' ? readableRange(row) : allowedValues(row),
        row.doc,
      ])
    const meaning = inert === undefined ? 'Meaning' : 'Why it has no effect'
    expectGenerated({ path, name: section, body: table(['Config', 'Default', 'Allowed', meaning], rows) })
  })

  it('the configs of a group: as in the code', () => {
    const configs = Object.entries(GROUP_CONFIGS)
    const rowOf = (name: string, spec: GroupConfigSpec): string[] => [
      code(name),
      spec.type === 'text' ? (spec.default && code(spec.default)) || 'empty' : defaultOfTopic(spec),
      spec.type === 'integer' ? readableRange(spec) : allowedGroupConfigValues(spec),
    ]
    const implemented = configs
      .filter(([, spec]) => spec.inert === undefined)
      .map(([name, spec]) => {
        const setting = nodeSettingOfGroupConfig(name)
        if (setting === null) return [...rowOf(name, spec), spec.doc]
        const bounds = ['min', 'max'].map((end) =>
          ofNode(`group.${name.replace('.', `.${end}.`)}` as NodeSettingName),
        )
        return [code(name), code(setting), bounds.join(' to '), spec.doc]
      })
    const body = table(['Config', 'Default', 'Allowed by default', 'Meaning'], implemented)
    expectGenerated({ path, name: 'group-configs', body })
    const inert = configs
      .filter(([, spec]) => spec.inert !== undefined)
      .map(([name, spec]) => rowOf(name, spec))
    expectGenerated({
      path,
      name: 'inert-group-configs',
      body: table(['Config', 'Default', 'Allowed'], inert),
    })
  })

  it('the topic defaults: as in the code', () => {
    const rows = DEFAULT_TARGETS.map((target) => {
      const names = defaultNamesOf(target)
      const { inert } = TOPIC_DEFAULTS[names[0]!].setting
      const meaning = target === 'replication.factor' ? 'the replication factor of new topics' : code(target)
      return [
        names.map((name) => code(name)).join(', '),
        inert === undefined ? meaning : `${meaning}, which has no effect`,
      ]
    })
    expectGenerated({
      path,
      name: 'topic-defaults',
      body: table(['Broker setting', 'Is the default of'], rows),
    })
  })

  it('the defaults that are not those of Kafka: as in the code', () => {
    const rows = DIFFERENCES.map(({ name, option, ours, kafka, reason }) => [
      option === undefined ? code(name) : `${code(name)}, ${code(option)} in the client`,
      ours,
      kafka,
      reason,
    ])
    const body = table(['Setting', 'Default', "Kafka's", 'Why'], rows)
    expectGenerated({ path, name: 'kafka-defaults', body })
  })

  it('the example of an environment variable: is named as the code names it', () => {
    expect(readDocument(path)).toContain(environmentVariable('broker.session.timeout.ms'))
  })
})
