import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { describeCluster } from '../../../../src/broker/requests/cluster-metadata.ts'
import { topicConfigEntries } from '../../../../src/broker/requests/describe-configs.ts'
import { type ClusterImage, topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import {
  decideAlterTopicConfigs,
  decideStaticTopicDefaults,
} from '../../../../src/core/metadata/decisions/decide-configs.ts'
import { decideCreateTopic } from '../../../../src/core/metadata/decisions/decide-topics.ts'
import {
  checkTopicConfigValue,
  toConfigList,
  topicConfigOf,
} from '../../../../src/core/metadata/settings/topic-configs.ts'
import { topicDefaultsOf } from '../../../../src/core/metadata/settings/topic-defaults.ts'
import { apply, contextOf, decided, id128, TOPIC, withTopic } from '../cluster-fixture.ts'
import { ALL, altering, brokers } from '../decisions/topic-defaults-fixtures.ts'

type Step = (image: ClusterImage) => ClusterImage
type Configs = Readonly<Record<string, string>>

const NAME = `name-of-${TOPIC}`
const WEEK_MS = 604_800_000
const listOf = (configs: Configs) => toConfigList(new Map(Object.entries(configs)))

const created =
  (configs: Configs = {}): Step =>
  (image) => {
    const request = { name: NAME, partitions: 1, replicationFactor: null, configs: listOf(configs) }
    return decided(image, decideCreateTopic({ ...contextOf(image), random: seededRandom(1) }, request))
  }
const altered =
  (name: string, value: string | null): Step =>
  (image) =>
    decided(
      image,
      decideAlterTopicConfigs(contextOf(image), {
        topic: NAME,
        changes: [{ name, value }],
        validateOnly: false,
      }),
    )
const clusterDefault =
  (value: string | null, name = 'log.retention.ms'): Step =>
  (image) =>
    decided(image, altering(image, { [name]: value }))
const nodeDefault =
  (configs: Configs): Step =>
  (image) => {
    const reports = [...image.brokers.values()].map(
      ({ brokerId, brokerEpoch }) => [brokerId, { brokerEpoch, configs: listOf(configs) }] as const,
    )
    return decided(image, decideStaticTopicDefaults(contextOf(image), new Map(reports)))
  }
// A controller of 0.6.0 stores exactly what it is given.
const createdByOld =
  (configs: Configs = {}): Step =>
  (image) =>
    withTopic(image, [ALL], TOPIC, configs)
const defaultByOld: Step = (image) => apply(image, altering(brokers, { 'log.retention.ms': '9' }).records)

const imageAfter = (steps: readonly Step[]): ClusterImage =>
  steps.reduce((image, step) => step(image), brokers)

describe('the default retention', () => {
  it.each<[string, readonly Step[], number, string]>([
    ['a new topic', [created()], -1, 'default'],
    [
      'a new queue with a key index',
      [created({ 'key.index': 'true', 'retention.wait.for.queues': 'true' })],
      -1,
      'default',
    ],
    ['a new topic with a limit', [created({ 'retention.ms': '5' })], 5, 'topic'],
    [
      'its limit is removed',
      [created({ 'retention.ms': '5' }), altered('retention.ms', null)],
      -1,
      'default',
    ],
    ['a default before the topic', [clusterDefault('9'), created()], 9, 'all-brokers'],
    ['a default after the topic', [created(), clusterDefault('9')], 9, 'all-brokers'],
    ["a default in the nodes' files", [created(), nodeDefault({ 'log.retention.ms': '9' })], 9, 'node'],
    ['the default is removed', [clusterDefault('9'), created(), clusterDefault(null)], -1, 'default'],
    [
      "the nodes' default is removed",
      [nodeDefault({ 'log.retention.ms': '9' }), created(), nodeDefault({})],
      -1,
      'default',
    ],
    [
      'the owner chose no limit, then a default',
      [created({ 'retention.ms': '-01' }), clusterDefault('9')],
      -1,
      'topic',
    ],
    [
      'the owner confirms no limit, then a default',
      [created(), altered('retention.ms', '-1'), clusterDefault('9')],
      -1,
      'topic',
    ],
    [
      'a default set after a rollback',
      [created(), defaultByOld, altered('segment.ms', '5'), clusterDefault('8')],
      -1,
      'topic',
    ],
    [
      'that default is replaced',
      [created(), defaultByOld, clusterDefault(null), clusterDefault('8')],
      -1,
      'topic',
    ],
    ['an old topic', [createdByOld()], WEEK_MS, 'default'],
    [
      'an old topic, after other changes',
      [createdByOld(), altered('segment.ms', '5'), clusterDefault('5', 'log.roll.ms')],
      WEEK_MS,
      'default',
    ],
    ['an old topic, then a default', [createdByOld(), clusterDefault('9')], 9, 'all-brokers'],
    ['an old topic is reset', [createdByOld(), altered('retention.ms', null)], -1, 'default'],
    [
      'an old compacted topic gets the policy delete',
      [createdByOld({ 'cleanup.policy': 'compact' }), altered('cleanup.policy', 'delete')],
      -1,
      'default',
    ],
    [
      'the default policy becomes delete',
      [
        clusterDefault('compact', 'log.cleanup.policy'),
        createdByOld(),
        clusterDefault(null, 'log.cleanup.policy'),
      ],
      -1,
      'default',
    ],
    [
      'an old indexed topic becomes a queue',
      [createdByOld({ 'key.index': 'true' }), altered('retention.wait.for.queues', 'true')],
      -1,
      'default',
    ],
  ])('%s -> every release applies the retention that is described', (_, steps, retentionMs, source) => {
    const image = imageAfter(steps)
    const { overrides, configs } = topicNamed(image, NAME)
    expect(topicConfigOf(configs).retentionMs ?? -1).toBe(retentionMs)
    // This is how 0.6.0 reads the same metadata.
    expect(Number(configs.get('retention.ms') ?? WEEK_MS)).toBe(retentionMs)
    const described = topicConfigEntries(overrides, topicDefaultsOf(image))
    expect(described.find(({ name }) => name === 'retention.ms')).toMatchObject({
      value: String(retentionMs),
      source,
      isDefault: source !== 'topic',
    })
  })

  it('the stored value -> is valid, so that an export under 0.6.0 can be applied', () => {
    const stored = topicNamed(imageAfter([created()]), NAME).overrides.get('retention.ms')!
    expect(checkTopicConfigValue('retention.ms', stored)).toBe('-1')
  })

  it.each<[string, Step, unknown[]]>([
    ['a new topic', created(), []],
    ['an old topic', createdByOld(), [{ name: 'retention.ms', value: String(WEEK_MS), isInherited: true }]],
  ])('the metadata of %s -> has no retention of its own', (_, step, configs) => {
    const image = { ...imageAfter([step]), clusterId: id128('cluster') }
    const [topic] = describeCluster(
      { applied: image, newest: image },
      { topics: [NAME] } as never,
      null,
    ).topics
    expect(topic?.configs).toMatchObject(configs)
  })
})
