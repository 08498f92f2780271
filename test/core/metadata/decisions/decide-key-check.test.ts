import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import { decideAlterTopicConfigs } from '../../../../src/core/metadata/decisions/decide-configs.ts'
import {
  decideKeyCheckReport,
  type KeyCheckReport,
} from '../../../../src/core/metadata/decisions/decide-key-check.ts'
import { decideCreatePartitions } from '../../../../src/core/metadata/decisions/decide-topics.ts'
import { imageOfRecords, recordsOfImage } from '../../../../src/core/metadata/image-snapshot.ts'
import { METADATA_VERSION } from '../../../../src/model/metadata-format-changes.ts'
import { apply, clusterOf, contextOf, decided, id128, TOPIC, withTopic } from '../cluster-fixture.ts'

const NAME = `name-of-${TOPIC}`
const ON = { 'key.index': 'true' }
const TIERED = { 'remote.storage.enable': 'true' }
const PLAIN = apply(withTopic(clusterOf([1, 2]), [{ replicas: [1, 2] }, { replicas: [2, 1] }]), [
  { type: 'upgrade-finalized', metadataVersion: METADATA_VERSION },
  { type: 'object-store-changed', storeId: id128('store') },
])
const topicOf = (image: ClusterImage) => image.topics.get(TOPIC)!

function alter(image: ClusterImage, configs: Record<string, string | null>, validateOnly = false) {
  const changes = Object.entries(configs).map(([name, value]) => ({ name, value }))
  return decided(image, decideAlterTopicConfigs(contextOf(image), { topic: NAME, changes, validateOnly }))
}

function report(image: ClusterImage, given: Partial<KeyCheckReport> = {}) {
  const { keyCheck, partitions } = topicOf(image)
  return decided(
    image,
    decideKeyCheckReport(contextOf(image), { ...keyCheck!, topicId: TOPIC, passed: partitions, ...given }),
  )
}

const SCANNING = alter(PLAIN, ON)
const ENFORCING = report(SCANNING)

describe('a key check', () => {
  it('every partition passes both phases -> only then the topic has the config, also across a snapshot', () => {
    const almost = report(ENFORCING, { passed: topicOf(PLAIN).partitions.slice(1) })
    expect(topicOf(almost).configs.has('key.index')).toBe(false)
    const { configs, keyCheck } = topicOf(report(imageOfRecords(recordsOfImage(almost))))
    expect([configs.get('key.index'), configs.get('retention.ms'), keyCheck]).toEqual([
      'true',
      '-1',
      undefined,
    ])
  })

  it.each<Partial<KeyCheckReport>>([
    { checkId: 0 },
    { phase: 'scanning' },
    { passed: [{ partition: 0, leaderEpoch: 99 }] },
  ])('a stale report %j -> ignored', (stale) =>
    expect(topicOf(report(ENFORCING, stale))).toBe(topicOf(ENFORCING)),
  )

  it('requested again, cancelled or only validated -> continues, ends or does not start', () => {
    expect(topicOf(alter(ENFORCING, ON))).toBe(topicOf(ENFORCING))
    expect(topicOf(alter(ENFORCING, { 'key.index': null }))).toEqual(topicOf(PLAIN))
    expect(topicOf(alter(PLAIN, ON, true))).toBe(topicOf(PLAIN))
  })

  it.each([
    ['tiering meanwhile', () => alter(SCANNING, TIERED), 'key index and be tiered'],
    [
      'more partitions meanwhile',
      () =>
        decideCreatePartitions(
          { ...contextOf(SCANNING), random: seededRandom(1) },
          { topic: NAME, partitions: 3 },
        ),
      'is getting a key index',
    ],
    ['a tiered topic', () => alter(alter(PLAIN, TIERED), ON), 'while it is tiered'],
    [
      'a dead-letter topic',
      () => alter(PLAIN, { ...ON, 'errors.deadletterqueue.group.enable': 'true' }),
      'takes dead letters',
    ],
    [
      'a reset of the retention',
      () => alter(alter(PLAIN, { 'retention.ms': '-1' }), { ...ON, 'retention.ms': null }),
      'Keep its retention',
    ],
  ])('%s -> refused', (_, change, message) => expect(change).toThrow(message))
})
