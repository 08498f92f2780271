// The steps of a restore, through the controller's decisions.

import { describe, expect, it } from 'vitest'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import {
  decideCoordinatorTopic,
  decideCreateTopic,
} from '../../../../src/core/metadata/decisions/decide-topics.ts'
import type { MetadataRecord } from '../../../../src/core/metadata/metadata-records.ts'
import { decideRestoreChange } from '../../../../src/core/metadata/object-storage/decide-restore.ts'
import { inPlaceTopics } from '../../../../src/core/metadata/object-storage/in-place-history.ts'
import { topicConfigOf } from '../../../../src/core/metadata/settings/topic-configs.ts'
import { OFFSETS_TOPIC } from '../../../../src/model/group-names.ts'
import { RESTORES_MAX } from '../../../../src/model/object-storage/restore-state.ts'
import {
  apply,
  CAUSE,
  clusterOf,
  decided,
  id128,
  TOPIC,
  withTopic,
} from '../../../core/metadata/cluster-fixture.ts'
import {
  BEGIN,
  changesFor,
  commit,
  OFFSETS,
  placing,
  RANGE,
  RESTORE,
  THREE,
} from './restore-plan-fixtures.ts'

const ONE_TOPIC = withTopic(THREE, [{ replicas: [1, 2, 3] }])
const configs = (values: Record<string, string>) =>
  Object.entries(values).map(([name, value]) => ({ name, value }))

const restored = (original: ClusterImage, target: ClusterImage) =>
  changesFor(original).reduce((image, change) => commit(image, change), target)

describe('the steps of a restore', () => {
  it('a smaller cluster -> the replication factor that the owner chose stays known, and none is made up', () => {
    const create = { name: 'chosen', partitions: 1, replicationFactor: 2, configs: [] }
    const image = restored(decided(ONE_TOPIC, decideCreateTopic(placing(ONE_TOPIC), create)), clusterOf([1]))
    const replicationOf = (name: string) => image.topics.get(image.topicIds.get(name)!)!.replication
    expect([replicationOf('chosen'), replicationOf(`name-of-${TOPIC}`)]).toEqual([
      { requested: 2, target: null },
      undefined,
    ])
  })

  it('other defaults in the new cluster -> the topic keeps its retention, and the cluster its own settings', () => {
    const defaults = (node: Record<string, string>, dynamic: Record<string, string>): MetadataRecord[] => [
      { type: 'static-topic-defaults-changed', configs: configs(node), cause: CAUSE },
      { type: 'broker-configs-changed', brokerId: null, configs: configs(dynamic), cause: CAUSE },
    ]
    const original = apply(ONE_TOPIC, [
      ...defaults({ 'log.retention.ms': '-1' }, { 'log.roll.ms': '5000', 'compression.type': 'gzip' }),
      {
        type: 'group-configs-changed',
        groupId: 'g',
        configs: configs({ 'share.auto.offset.reset': 'earliest' }),
        cause: CAUSE,
      },
    ])
    const image = restored(
      original,
      apply(THREE, defaults({ 'log.retention.bytes': '1' }, { 'compression.type': 'lz4' })),
    )
    expect(Object.fromEntries(image.topics.get(TOPIC)!.overrides)).toEqual({
      'retention.ms': '-1',
      'retention.bytes': '-1',
      'compression.type': 'gzip',
    })
    expect(Object.fromEntries(image.brokerConfigs.get(null)!)).toEqual({
      'log.roll.ms': '5000',
      'compression.type': 'lz4',
    })
    expect(image.groupConfigs.get('g')).toEqual(original.groupConfigs.get('g'))
  })

  it.each([
    ['the old default', {}, 604_800_000],
    ['no limit by default', { 'retention.ms': '-01' }, null],
  ])('a topic with %s -> keeps that, whatever the default of the new cluster', (_, stored, retentionMs) => {
    const original = apply(ONE_TOPIC, [
      { type: 'topic-configs-changed', topicId: TOPIC, configs: configs(stored), cause: CAUSE },
    ])
    for (const defaults of [{}, { 'log.retention.ms': '1' }]) {
      const target = apply(THREE, [
        { type: 'static-topic-defaults-changed', configs: configs(defaults), cause: CAUSE },
      ])
      expect(topicConfigOf(restored(original, target).topics.get(TOPIC)!.configs).retentionMs).toBe(
        retentionMs,
      )
    }
  })

  it.each([
    [[7, 8, 9], 3, 1],
    [[7, 8], 2, 0],
    [[7], 1, 0],
  ])(
    'two replicas and an observer, on brokers %j -> %i replicas, %i of them observers',
    (brokers, ...counts) => {
      const original = withTopic(THREE, [{ replicas: [1, 2, 3], observers: [3] }])
      const { replicas, observers } = restored(original, clusterOf(brokers)).topics.get(TOPIC)!.partitions[0]!
      expect([replicas.length, observers.length]).toEqual(counts)
    },
  )

  it('brokers that may still be starting -> it waits for them instead of lowering the replication factor', () => {
    const context = { ...placing(clusterOf([1])), expectedBrokers: { ids: [2, 3], isNewCluster: true } }
    expect(() => decideRestoreChange(context, { ...RESTORE, change: BEGIN })).toThrow(
      '2, 3 may still be starting',
    )
  })

  it('topics yet to be created -> nobody else can take their names, until the restore is cancelled', () => {
    const image = commit(THREE, BEGIN)
    expect(() => decideCoordinatorTopic(placing(image), OFFSETS_TOPIC, OFFSETS)).toThrow(
      'while a restore creates',
    )
    expect(
      decideCoordinatorTopic(placing(commit(image, { type: 'cancel' })), OFFSETS_TOPIC, OFFSETS).records,
    ).not.toEqual([])
    const one = commit(THREE, {
      ...BEGIN,
      restore: { ...RESTORE, topic: { originalName: 'a', name: 'b', topicId: TOPIC } },
    })
    const create = (name: string) => () => decideCreateTopic(placing(one), { ...OFFSETS, name, configs: [] })
    expect(create('b')).toThrow('is being restored')
    expect(create('a')).not.toThrow()
  })

  it('ACLs, and a cluster without an authorizer -> a warning', () => {
    const { restores } = commit(THREE, { ...BEGIN, hasAcls: true })
    expect(restores.get(RESTORE.restoreId)?.warnings).toEqual([expect.stringContaining('authorizer=on')])
  })

  it('the id of a deleted topic -> refused', () => {
    expect(() => restored(ONE_TOPIC, apply(ONE_TOPIC, [{ type: 'topic-deleted', topicId: TOPIC }]))).toThrow(
      'has had',
    )
  })

  it('a partition that only a deposed leader has finished -> the restore does not end', () => {
    const finish = (leaderEpoch: number) => {
      const finished = { topicId: TOPIC, partition: 0, leaderEpoch }
      const image = commit(restored(ONE_TOPIC, THREE), { type: 'finish', partitions: [finished, finished] })
      return commit(image, { type: 'end' }).restores.get(RESTORE.restoreId)?.status
    }
    expect([finish(0), finish(1_000)]).toEqual(['copying', 'complete'])
  })

  it('the most restores -> a new one replaces only one that has ended', () => {
    const begin = (image: ClusterImage, name: string) =>
      commit(
        image,
        {
          ...BEGIN,
          restore: { ...RESTORE, restoreId: name, topic: { originalName: name, name, topicId: id128(name) } },
        },
        name,
      )
    const full = Array.from({ length: RESTORES_MAX }, (_, i) => `t${i}`).reduce(begin, THREE)
    expect(() => begin(full, 'more')).toThrow('can run at once')
    const { restores } = begin(commit(full, { type: 'cancel' }, 't3'), 'more')
    expect([restores.size, restores.has('t3'), restores.has('more')]).toEqual([RESTORES_MAX, false, true])
  })
})

describe('where a restored topic goes', () => {
  const SIZE = RANGE.sizeBytes
  const original = withTopic(THREE, [{ replicas: [1, 2, 3] }, { replicas: [2, 3, 1] }])
  const inPlace = (image: ClusterImage) => inPlaceTopics(image).map(({ state }) => state)

  it.each([
    ['space on every broker', [3, 3, 3], 0, []],
    ['one broker with space for only one partition', [9, 9, 2], 0, ['left']],
    ['space that a later step needs', [3, 3, 3], 1, ['left']],
    ['a broker that does not know its space', [3, 3], 0, []],
  ])('%s -> downloaded, or left in place with a warning', (_, spare, reserved, expected) => {
    const brokers = spare.map((count, i) => ({ brokerId: i + 1, spareBytes: count * SIZE }))
    const disks = { brokers, reservedBytes: reserved * SIZE }
    const image = changesFor(original).reduce(
      (before, change) => commit(before, change.type === 'step' ? { ...change, disks } : change),
      THREE,
    )
    expect(inPlace(image)).toEqual(expected)
    expect(image.restores.get(RESTORE.restoreId)!.warnings).toHaveLength(expected.length)
  })
})
