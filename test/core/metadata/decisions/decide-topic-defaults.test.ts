import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { type ClusterImage, topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import { decideFenceBroker } from '../../../../src/core/metadata/decisions/decide-brokers.ts'
import {
  decideAlterTopicConfigs,
  decideStaticTopicDefaults,
} from '../../../../src/core/metadata/decisions/decide-configs.ts'
import {
  decideCoordinatorTopic,
  decideCreateTopic,
} from '../../../../src/core/metadata/decisions/decide-topics.ts'
import { recoverablePartitions } from '../../../../src/core/metadata/decisions/decide-unclean-recovery.ts'
import { imageDeltaForBroker } from '../../../../src/core/metadata/image-delta.ts'
import { imageOfRecords, recordsOfImage } from '../../../../src/core/metadata/image-snapshot.ts'
import { toConfigList, topicConfigOf } from '../../../../src/core/metadata/settings/topic-configs.ts'
import { OFFSETS_TOPIC } from '../../../../src/model/group-names.ts'
import {
  apply,
  contextOf,
  decided,
  epochOf,
  partition,
  registered,
  show,
  TOPIC,
  withFencing,
  withTopic,
} from '../cluster-fixture.ts'
import { ALL, altering, brokers, OTHER, type Settings } from './topic-defaults-fixtures.ts'

const DAY_MS = 86_400_000
const cluster = withTopic(withTopic(brokers, [ALL]), [ALL], OTHER, {
  'retention.ms': '5',
  'min.insync.replicas': '2',
})

const altered = (image: ClusterImage, settings: Settings) => decided(image, altering(image, settings))
const configOf = (image: ClusterImage, id = TOPIC) => topicConfigOf(image.topics.get(id)!.configs)
const placing = (image: ClusterImage) => ({ ...contextOf(image), random: seededRandom(1) })

function fenced(image: ClusterImage, ...brokerIds: number[]): ClusterImage {
  return brokerIds.reduce((before, brokerId) => {
    const expired = {
      brokerId,
      brokerEpoch: epochOf(before, brokerId),
      evidence: 'heartbeat-missed',
      detail: '',
    } as const
    return decided(before, decideFenceBroker(contextOf(before), expired))
  }, image)
}

describe('dynamic topic defaults', () => {
  it.each([
    [{ 'log.retention.ms': '1000' }, 1_000],
    [{ 'log.retention.minutes': '2' }, 120_000],
    [{ 'log.retention.hours': '48' }, 2 * DAY_MS],
    [{ 'log.retention.hours': '-1' }, null],
    [{ 'log.retention.minutes': '-5' }, null],
    [{ 'log.retention.hours': '2147483647' }, 2_147_483_647 * 3_600_000],
    [{ 'log.retention.hours': '1', 'log.retention.minutes': '1' }, 60_000],
  ])('%j -> retention %s in the topics without an override', (settings, retentionMs) => {
    const after = altered(cluster, settings)
    expect([configOf(after).retentionMs, configOf(after, OTHER).retentionMs]).toEqual([retentionMs, 5])
    expect(after.topics.get(TOPIC)!.overrides.size).toBe(0)
  })

  it('an override and then the default are deleted -> the default, then the built-in value', () => {
    const before = altered(cluster, { 'log.retention.ms': '1000' })
    const request = {
      topic: `name-of-${OTHER}`,
      changes: [{ name: 'retention.ms', value: null }],
      validateOnly: false,
    }
    const after = decided(before, decideAlterTopicConfigs(contextOf(before), request))
    expect(configOf(after, OTHER).retentionMs).toBe(1_000)
    expect(configOf(altered(after, { 'log.retention.ms': null }), OTHER).retentionMs).toBeNull()
  })

  it('a change -> brokers reconfigure only the topics that it affects', () => {
    const { reconfiguredTopics } = imageDeltaForBroker(
      1,
      cluster,
      altered(cluster, { 'log.retention.ms': '9' }),
    )
    expect(reconfiguredTopics.map(({ topicId }) => topicId)).toEqual([TOPIC])
  })

  it.each([
    [{ 'log.retention.ms': '0' }, '', /log.retention.ms must be .*, except 0, got "0"/],
    [{ 'log.roll.hours': '0' }, '', /must be a whole number of hours from 1/],
    [{ 'log.cleanup.policy': 'keep' }, '', /log.cleanup.policy must be one of/],
    [{ 'retention.ms': '5' }, '', /The default for all topics is log.retention.ms/],
    [{ 'log.retention.bytes': '5' }, '2', /cannot be set for one broker.*--all-brokers/],
    [{ 'log.retention.hours': '5' }, '', /no effect, because log.retention.ms is set/],
  ])('%j for broker "%s" -> refused', (settings, name, message) => {
    const before = altered(cluster, { 'log.retention.ms': '1000' })
    expect(() => altering(before, settings, { name })).toThrow(message)
  })

  it('min.insync.replicas -> the same batch empties the ELR and raises the partition epoch', () => {
    const before = fenced(cluster, 2, 3)
    const after = altered(before, { 'min.insync.replicas': '1' })
    expect(show(partition(before))).toBe('leader 1 isr 1 elr 3 epochs 0/2')
    expect(show(partition(after))).toBe('leader 1 isr 1 epochs 0/3')
    expect(partition(after, 0, OTHER)).toBe(partition(before, 0, OTHER))
  })

  it('unclean.leader.election.enable -> an offline partition may get a leader', () => {
    const before = withFencing(fenced(cluster, 2, 3, 1), 2, { fenced: false })
    const after = altered(before, { 'unclean.leader.election.enable': 'true' })
    expect([...recoverablePartitions(before)]).toEqual([])
    expect([...recoverablePartitions(after)]).toHaveLength(2)
  })

  it('the defaults of replication and flushing -> apply to topics, but not to the offsets topic', () => {
    const settings = {
      'default.replication.factor': '2',
      'log.flush.interval.messages': '100',
      'message.max.bytes': '10',
    }
    let image = altered(cluster, settings)
    const topic = { partitions: 1, replicationFactor: null }
    image = decided(image, decideCreateTopic(placing(image), { ...topic, name: 'new', configs: [] }))
    image = decided(image, decideCoordinatorTopic(placing(image), OFFSETS_TOPIC, topic))
    const states = [`name-of-${TOPIC}`, 'new', OFFSETS_TOPIC].map((name) => {
      const { partitions, configs } = topicNamed(image, name)
      return [partitions[0]!.replicas.length, partitions[0]!.synced, configs.get('max.message.bytes')]
    })
    expect(states).toEqual([
      [3, false, '10'],
      [2, false, '10'],
      [3, true, undefined],
    ])
  })
})

describe('static topic defaults', () => {
  type Configured = Readonly<Record<string, string>>
  const MONTH = { 'log.retention.hours': '720' }

  /** The configurations of brokers 1, 2 and so on; null for one that has not reported. */
  function reporting(image: ClusterImage, ...configured: (Configured | null)[]) {
    const reports = configured.flatMap((configs, i) =>
      configs === null
        ? []
        : [
            [
              i + 1,
              { brokerEpoch: epochOf(image, i + 1), configs: toConfigList(new Map(Object.entries(configs))) },
            ] as const,
          ],
    )
    return decideStaticTopicDefaults(contextOf(image), new Map(reports))
  }
  const adopted = decided(cluster, reporting(cluster, MONTH, MONTH, MONTH))

  it.each<[string, (Configured | null)[], number | null, boolean]>([
    ['all as before', [MONTH, MONTH, MONTH], 30, false],
    ['one lacks it', [{}, MONTH, MONTH], 30, true],
    ['two lack it, one is silent', [{}, {}, null], 30, true],
    ['one is silent', [MONTH, MONTH, null], 30, false],
    [
      'all differ, under other names',
      [{ 'log.retention.ms': '5' }, { 'log.retention.minutes': '5' }, {}],
      30,
      true,
    ],
    [
      'all agree, under several names',
      [
        { 'log.retention.ms': String(DAY_MS) },
        { 'log.retention.hours': '24' },
        { 'log.retention.minutes': '1440' },
      ],
      1,
      false,
    ],
    ['all lack it', [{}, {}, {}], null, false],
    ['a newer release adds a name', [{ ...MONTH, 'log.later': 'x' }, MONTH, MONTH], 30, false],
  ])('30 days were agreed; %s', (_case, configured, days, isPending) => {
    const decision = reporting(adopted, ...configured)
    expect(configOf(decided(adopted, decision)).retentionMs).toBe(days && days * DAY_MS)
    expect(decision.response).toHaveLength(isPending ? 1 : 0)
  })

  it('a disagreement -> names the brokers, and holds back no other default', () => {
    const policy = { 'log.cleanup.policy': 'compact' }
    const decision = reporting(cluster, { ...MONTH, ...policy }, policy, policy)
    expect(decision.response).toEqual([
      'log.retention.ms is 2592000000 on broker 1, not set on broker 2, not set on broker 3',
    ])
    expect(configOf(decided(cluster, decision))).toMatchObject({
      cleanupCompacts: true,
      retentionMs: 7 * DAY_MS,
    })
  })

  it('a broker that has never served -> is not waited for', () => {
    const image = registered(cluster, 4)
    expect(configOf(decided(image, reporting(image, MONTH, MONTH, MONTH))).retentionMs).toBe(30 * DAY_MS)
  })

  it('a standby -> is not waited for, but must agree once it has reported', () => {
    const twoReplicas = withTopic(brokers, [{ replicas: [1, 2] }])
    const image = apply(twoReplicas, [{ type: 'standbys-changed', nodeIds: [3], removedDirectoryIds: [] }])
    expect(configOf(decided(image, reporting(image, MONTH, MONTH, null))).retentionMs).toBe(30 * DAY_MS)
    expect(reporting(image, MONTH, MONTH, {})).toMatchObject({ records: [], response: [expect.any(String)] })
  })

  it('the report of an earlier run -> does not count', () => {
    const reports = new Map([1, 2, 3].map((id) => [id, { brokerEpoch: epochOf(adopted, id), configs: [] }]))
    const restarted = registered(fenced(adopted, 3), 3, { run: 2 })
    expect(decideStaticTopicDefaults(contextOf(restarted), reports).records).toEqual([])
  })

  it('a dynamic value -> takes precedence until it is deleted; a snapshot gives the same image', () => {
    const both = altered(adopted, { 'log.retention.ms': '5000', 'log.segment.bytes': '50000' })
    expect(configOf(both).retentionMs).toBe(5_000)
    expect(configOf(altered(both, { 'log.retention.ms': null })).retentionMs).toBe(30 * DAY_MS)
    for (const image of [adopted, both]) expect(imageOfRecords(recordsOfImage(image))).toEqual(image)
  })
})
