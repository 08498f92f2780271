import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { topicConfigEntries } from '../../../../src/broker/requests/describe-configs.ts'
import { type ClusterImage, topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import {
  decideAlterBrokerConfigs,
  decideAlterTopicConfigs,
} from '../../../../src/core/metadata/decisions/decide-configs.ts'
import {
  decideCreatePartitions,
  decideCreateTopic,
} from '../../../../src/core/metadata/decisions/decide-topics.ts'
import { causeOf } from '../../../../src/core/metadata/decisions/decision.ts'
import { topicConfigOf } from '../../../../src/core/metadata/settings/topic-configs.ts'
import { DEFAULT_TARGETS, topicDefaultsOf } from '../../../../src/core/metadata/settings/topic-defaults.ts'
import { topicSynonyms } from '../../../../src/kafka/admin/config-mapping.ts'
import { apply, clusterOf, contextOf, decided, id128 } from '../cluster-fixture.ts'

const EMPTY = clusterOf([1, 2])
const INDEX = { 'key.index': 'true' }
const LAG = 'min.compaction.lag.ms'
const TIERED = { 'remote.storage.enable': 'true' }

const listOf = <Value>(configs: Record<string, Value>) =>
  Object.entries(configs).map(([name, value]) => ({ name, value }))

function contextWith(image: ClusterImage) {
  return { ...contextOf(image), random: seededRandom(1) }
}

function create(configs: Record<string, string>) {
  const request = { name: 't', partitions: 2, replicationFactor: null, configs: listOf(configs) }
  return decided(EMPTY, decideCreateTopic(contextWith(EMPTY), request))
}

function alter(image: ClusterImage, configs: Record<string, string | null>) {
  const request = { topic: 't', changes: listOf(configs), validateOnly: false }
  return decided(image, decideAlterTopicConfigs(contextWith(image), request))
}

function withDefaultLag(value: string) {
  const image = create(INDEX)
  const changes = listOf({ 'log.cleanup.policy': 'compact', [`log.cleaner.${LAG}`]: value })
  return decided(
    image,
    decideAlterBrokerConfigs(contextWith(image), { name: '', changes, validateOnly: false }),
  )
}

const grow = (partitions: number) =>
  decideCreatePartitions(contextWith(create(INDEX)), { topic: 't', partitions })

describe('key.index', () => {
  it.each([
    ['turned off', () => alter(create(INDEX), { 'key.index': 'false' }), 'key.index=true, which is fixed'],
    ['reset', () => alter(create(INDEX), { 'key.index': null }), 'key.index=true, which is fixed'],
    ['with tiering', () => create({ ...INDEX, ...TIERED }), 'key index and be tiered'],
    ['with tiering later', () => alter(create(INDEX), TIERED), 'key index and be tiered'],
    ['with a short lag', () => create({ ...INDEX, [LAG]: '599999' }), 'at least 600000'],
    ['with a short lag later', () => alter(create(INDEX), { [LAG]: '0' }), 'at least 600000'],
    ['with more partitions', () => grow(3), 'cannot get more partitions'],
  ])('%s -> refused', (_name, change, message) => {
    expect(change).toThrow(message)
  })

  it('requests that change nothing -> accepted', () => {
    expect(grow(2).records).toEqual([])
    expect(() => alter(create(INDEX), INDEX)).not.toThrow()
    expect(() => alter(create({}), { 'key.index': 'false' })).not.toThrow()
  })

  it.each(['key.index', 'remote.storage.enable'])(
    '%s -> has no cluster default that could bypass the rules',
    (name) => {
      expect(DEFAULT_TARGETS).not.toContain(name)
    },
  )

  it.each([
    ['nothing set', () => create({ ...INDEX, 'cleanup.policy': 'compact' }), 600_000, 'default'],
    ['a lower cluster default', () => withDefaultLag('5'), 600_000, 'default'],
    ['a higher cluster default', () => withDefaultLag('900000'), 900_000, 'all-brokers'],
    ['an override', () => alter(withDefaultLag('900000'), { [LAG]: '600000' }), 600_000, 'topic'],
  ])('the compaction lag with %s -> described as it applies', (_name, build, lagMs, source) => {
    const image = build()
    const { configs, overrides } = topicNamed(image, 't')
    expect(topicConfigOf(configs).minCompactionLagMs).toBe(lagMs)
    const described = topicConfigEntries(overrides, topicDefaultsOf(image)).find(({ name }) => name === LAG)
    expect(described).toMatchObject({ value: String(lagMs), source })
  })
})

describe('max.message.bytes of an indexed topic', () => {
  const LIMIT = 'max.message.bytes'
  function withDefault(value: string) {
    const image = create(INDEX)
    const request = { name: '', changes: listOf({ 'message.max.bytes': value }), validateOnly: false }
    return decided(image, decideAlterBrokerConfigs(contextWith(image), request))
  }

  it.each([
    ['nothing set', () => create(INDEX), 4_194_304, 'default'],
    ['a queue', () => create({ ...INDEX, 'retention.wait.for.queues': 'true' }), 1_048_588, 'default'],
    ['no index', () => create({}), 1_048_588, 'default'],
    ['a cluster default', () => withDefault('5000'), 5_000, 'all-brokers'],
    ['an override', () => create({ ...INDEX, [LIMIT]: '6000' }), 6_000, 'topic'],
  ])('%s -> described as it applies', (_name, build, maxBytes, source) => {
    const image = build()
    const { configs, overrides } = topicNamed(image, 't')
    expect(topicConfigOf(configs).maxMessageBytes).toBe(maxBytes)
    const described = topicConfigEntries(overrides, topicDefaultsOf(image)).find(({ name }) => name === LIMIT)
    expect(described).toMatchObject({ value: String(maxBytes), source })
  })
})

describe('the retention of an indexed topic', () => {
  const NAMES = ['cleanup.policy', 'retention.ms', 'retention.bytes']
  function withDefaults(policy: string) {
    const changes = listOf({
      'log.cleanup.policy': policy,
      'log.retention.ms': '5',
      'log.retention.bytes': '6',
    })
    return decided(
      EMPTY,
      decideAlterBrokerConfigs(contextWith(EMPTY), { name: '', changes, validateOnly: false }),
    )
  }

  it.each<[string, Record<string, string>, string[]]>([
    ['delete', {}, ['delete', '-1', '-1']],
    ['compact,delete', {}, ['delete', '-1', '-1']],
    ['compact', { 'retention.ms': '7' }, ['', '7', '-1']],
    ['delete', { 'cleanup.policy': 'compact,delete', 'retention.bytes': '8' }, ['compact,delete', '-1', '8']],
    ['delete', { 'retention.wait.for.queues': 'true' }, ['delete', '5', '6']],
  ])(
    'stored by 0.4.0, default policy %s, overrides %o -> %j applies and is described',
    (policy, own, expected) => {
      const image = apply(withDefaults(policy), [
        { type: 'topic-created', topicId: id128('t'), name: 't', configs: listOf({ ...INDEX, ...own }) },
        {
          type: 'partition-created',
          topicId: id128('t'),
          partition: 0,
          replicas: [1],
          isr: [1],
          leader: 1,
          observers: [],
          synced: true,
          cause: causeOf(contextOf(EMPTY), 'topic-created', ''),
        },
      ])
      const { configs, overrides } = topicNamed(image, 't')
      const defaults = topicDefaultsOf(image)
      const described = NAMES.map(
        (config) => topicConfigEntries(overrides, defaults).find(({ name }) => name === config)!,
      )
      expect(NAMES.map((name) => configs.get(name))).toEqual(expected)
      expect(described.map(({ value }) => value)).toEqual(expected)
      expect(described.map((entry) => topicSynonyms(entry, defaults)[0]!.value)).toEqual(expected)
    },
  )
})
