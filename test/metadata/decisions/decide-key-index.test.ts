import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { topicConfigEntries } from '../../../src/broker/requests/describe-configs.ts'
import { type ClusterImage, topicNamed } from '../../../src/metadata/cluster-image.ts'
import { decideAlterBrokerConfigs } from '../../../src/metadata/decisions/decide-alter-broker-configs.ts'
import { decideAlterTopicConfigs } from '../../../src/metadata/decisions/decide-alter-configs.ts'
import { decideCreatePartitions } from '../../../src/metadata/decisions/decide-create-partitions.ts'
import { decideCreateTopic } from '../../../src/metadata/decisions/decide-create-topic.ts'
import { topicConfigOf } from '../../../src/metadata/settings/topic-configs.ts'
import { DEFAULT_TARGETS } from '../../../src/metadata/settings/topic-default-settings.ts'
import { topicDefaultsOf } from '../../../src/metadata/settings/topic-defaults.ts'
import { KEY_INDEX_METADATA_VERSION } from '../../../src/model/metadata-format-changes.ts'
import { clusterOf, contextOf, decided } from '../cluster-fixture.ts'

const EMPTY = clusterOf([1, 2])
const INDEX = { 'key.index': 'true' }
const LAG = 'min.compaction.lag.ms'
const TIERED = { 'remote.storage.enable': 'true' }

const listOf = <Value>(configs: Record<string, Value>) =>
  Object.entries(configs).map(([name, value]) => ({ name, value }))

function contextWith(image: ClusterImage, outdated: readonly number[] = []) {
  const nodesBelowVersion = (version: number) => (version === KEY_INDEX_METADATA_VERSION ? outdated : [])
  return { ...contextOf(image), random: seededRandom(1), nodesBelowVersion }
}

function create(configs: Record<string, string>, outdated: readonly number[] = []) {
  const request = { name: 't', partitions: 2, replicationFactor: null, configs: listOf(configs) }
  return decided(EMPTY, decideCreateTopic(contextWith(EMPTY, outdated), request))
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
  it('KEY-16: an older node -> the topic waits for it, and then locks it out', () => {
    expect(() => create(INDEX, [2])).toThrow(/key.index=true needs a newer release .* first: 2/)
    expect(create(INDEX).metadataVersion).toBe(KEY_INDEX_METADATA_VERSION)
    expect(create({ 'key.index': 'false' }, [2]).metadataVersion).toBe(EMPTY.metadataVersion)
  })

  it.each([
    ['turned on later', () => alter(create({}), INDEX), 'key.index=false, which is fixed'],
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
