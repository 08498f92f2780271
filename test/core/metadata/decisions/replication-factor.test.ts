import { describe, expect, it } from 'vitest'
import { type ClusterImage, topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import { decideCordonBroker } from '../../../../src/core/metadata/decisions/decide-brokers.ts'
import {
  decideReassign,
  decideReplicaRemoval,
} from '../../../../src/core/metadata/decisions/decide-reassign.ts'
import {
  type AdjustmentFacts,
  CONCURRENT_COPIES_MAX,
  decideAdjustReplicas,
  decideReplicationFactor,
  obstacleTo,
  RECORDS_PER_STEP_MAX,
} from '../../../../src/core/metadata/decisions/decide-replication-factor.ts'
import { imageOfRecords, recordsOfImage } from '../../../../src/core/metadata/image-snapshot.ts'
import type { MetadataRecord } from '../../../../src/core/metadata/metadata-records.ts'
import { highestInternalFactors } from '../../../../src/core/metadata/replication-factor.ts'
import { emptyRange } from '../../../../src/model/object-storage/remote-log.ts'
import { replicaProblems } from '../../../../src/server/problems/replica-problems.ts'
import {
  apply,
  CAUSE,
  clusterOf,
  contextOf,
  decided,
  directory,
  id128,
  type PartitionFixture,
  partition,
  TOPIC,
  violations,
  withFencing,
} from '../cluster-fixture.ts'

const OFFSETS = '__consumer_offsets'
const WORKER_CONFIGS = { 'max.message.bytes': '8388608' }
const UNSET = { offsets: 0, transactions: 0, timers: 0 }
const FACTS: AdjustmentFacts = {
  internalFactors: UNSET,
  pausedTopics: new Set(),
  isDiskFull: () => false,
  isSidelined: () => false,
  isKnownIntact: () => true,
}
const THREE = clusterOf([1, 2, 3])

interface TopicFixture extends PartitionFixture {
  readonly name?: string
  readonly partitions?: number
  readonly requested?: number
  readonly configs?: Readonly<Record<string, string>>
  readonly topicId?: string
}

function withTopic(image: ClusterImage, fixture: TopicFixture): ClusterImage {
  const { name = 't', topicId = TOPIC, partitions = 1, replicas, observers = [], configs = {} } = fixture
  const { isr = replicas.filter((id) => !observers.includes(id)), leader = isr[0]! } = fixture
  const state = { topicId, replicas, isr, leader, observers, synced: true, cause: CAUSE }
  return apply(image, [
    {
      type: 'topic-created',
      topicId,
      name,
      configs: Object.entries(configs).map(([key, value]) => ({ name: key, value })),
      requestedReplicationFactor: fixture.requested,
    },
    ...Array.from(
      { length: partitions },
      (_, i): MetadataRecord => ({ type: 'partition-created', partition: i, ...state }),
    ),
  ])
}

function step(image: ClusterImage, facts: Partial<AdjustmentFacts> = {}): ClusterImage {
  const after = decided(image, decideAdjustReplicas(contextOf(image), { ...FACTS, ...facts }))
  expect(violations(after)).toEqual([])
  return after
}

const alter = (image: ClusterImage, replicationFactor: number | null, topic = 't'): ClusterImage =>
  decided(
    image,
    decideReplicationFactor(contextOf(image), { topic, replicationFactor, validateOnly: false }, UNSET),
  )
const cordon = (image: ClusterImage, brokerId: number): ClusterImage =>
  decided(image, decideCordonBroker(contextOf(image), { brokerId, cordoned: true }))
const reassign = (image: ClusterImage, replicas: readonly number[] | null, topic = 't'): ClusterImage =>
  decided(image, decideReassign(contextOf(image), [{ topic, partition: 0, replicas }]))
const targetOf = (image: ClusterImage): readonly number[] =>
  partition(image).reassignment?.target ?? partition(image).replicas
const replicationOf = (image: ClusterImage) => image.topics.get(TOPIC)!.replication
const moving = (image: ClusterImage, name: string): number =>
  topicNamed(image, name).partitions.filter(({ reassignment }) => reassignment !== null).length

describe('automatic growth', () => {
  it.each<[string, ClusterImage, Partial<TopicFixture>, Partial<AdjustmentFacts>, number[]]>([
    ['three brokers', THREE, {}, {}, [1, 2, 3]],
    ['two brokers', clusterOf([1, 2]), {}, {}, [1, 2]],
    ['racks', clusterOf([1, 2, 3, 4, 5], { 1: 'a', 2: 'a', 3: 'b', 4: 'b', 5: 'c' }), {}, {}, [1, 3, 5]],
    ['a cordoned broker', cordon(THREE, 2), {}, {}, [1, 3]],
    ['its own broker is being drained', cordon(THREE, 1), {}, {}, [1, 2]],
    ['a broker that is down', withFencing(THREE, 3, { fenced: true }), {}, {}, [1]],
    ['a full disk', THREE, {}, { isDiskFull: (id) => id === 3 }, [1]],
    ['a sidelined broker', THREE, {}, { isSidelined: (id) => id === 3 }, [1]],
    ['a replica out of sync', THREE, { replicas: [1, 2], isr: [1] }, {}, [1, 2]],
    ['a setting of 2', THREE, {}, { internalFactors: { ...UNSET, offsets: 2 } }, [1, 2]],
    ['no broker has reported its setting', THREE, {}, { internalFactors: highestInternalFactors([]) }, [1]],
    ['an owner who asked for 1', THREE, { requested: 1 }, {}, [1]],
    ['a cancelled move', THREE, {}, { pausedTopics: new Set([TOPIC]) }, [1]],
    ['a dead-letter topic', THREE, { name: 'dlq.t.g', configs: WORKER_CONFIGS }, {}, [1, 2, 3]],
    ['a retry topic', THREE, { name: 'retry.t.g', configs: WORKER_CONFIGS }, {}, [1, 2, 3]],
    ["a user's topic with such a name", THREE, { name: 'retry.mine' }, {}, [1]],
    ["a user's topic", THREE, { name: 't' }, {}, [1]],
  ])('%s', (_, cluster, topic, facts, expected) => {
    expect(targetOf(step(withTopic(cluster, { name: OFFSETS, replicas: [1], ...topic }), facts))).toEqual(
      expected,
    )
  })

  it('many partitions -> a few at a time, and a large change does not hold up the internal topics', () => {
    let image = step(alter(withTopic(THREE, { replicas: [1], partitions: 2_000 }), 3))
    image = step(
      step(withTopic(image, { name: OFFSETS, topicId: id128('offsets'), replicas: [1], partitions: 50 })),
    )
    expect([moving(image, 't'), moving(image, OFFSETS)]).toEqual([
      CONCURRENT_COPIES_MAX,
      CONCURRENT_COPIES_MAX,
    ])
  })

  it('a new replica whose broker is then cordoned -> the move goes on without it', () => {
    const growing = step(withTopic(THREE, { name: OFFSETS, replicas: [1] }))
    const image = step(cordon(growing, 3))
    expect(partition(image)).toMatchObject({ replicas: [1, 2], reassignment: { target: [1, 2] } })
    expect(partition(step(cordon(image, 2)))).toMatchObject({ replicas: [1], reassignment: null })
  })

  it("an operator's move is in progress, or has lowered the factor -> left alone", () => {
    const moved = reassign(withTopic(THREE, { name: OFFSETS, replicas: [1] }), [2], OFFSETS)
    const lowered = reassign(withTopic(THREE, { name: OFFSETS, replicas: [1, 2, 3] }), [1, 2], OFFSETS)
    expect([targetOf(step(moved)), targetOf(step(lowered))]).toEqual([[2], [1, 2]])
  })
})

describe('a change of the replication factor', () => {
  it.each<[string, ClusterImage, TopicFixture, number, Partial<AdjustmentFacts>, number[]]>([
    ['observers stay', clusterOf([1, 2, 3, 4]), { replicas: [1, 2], observers: [2] }, 3, {}, [1, 2, 3, 4]],
    ['the leader stays', THREE, { replicas: [1, 2, 3], leader: 3 }, 1, {}, [3]],
    ['a lagging replica goes', THREE, { replicas: [1, 2, 3], isr: [1, 3] }, 2, {}, [1, 3]],
    ['a damaged replica goes', THREE, { replicas: [1, 2, 3] }, 1, { isKnownIntact: (id) => id === 3 }, [3]],
    ['a cordoned replica goes', cordon(THREE, 1), { replicas: [1, 2, 3] }, 2, {}, [2, 3]],
    [
      'the racks stay',
      clusterOf([1, 2, 3], { 1: 'a', 2: 'a', 3: 'b' }),
      { replicas: [1, 2, 3] },
      2,
      {},
      [1, 3],
    ],
    ['an observer is no copy to keep', THREE, { replicas: [1, 2, 3], observers: [3] }, 1, {}, [1, 3]],
  ])('%s', (_, cluster, topic, factor, facts, expected) => {
    expect(targetOf(step(alter(withTopic(cluster, topic), factor), facts))).toEqual(expected)
  })

  it.each<[number[], number, Partial<AdjustmentFacts>]>([
    [[1], 2, {}],
    [[1], 1, { isKnownIntact: () => false }],
  ])('in sync %j, lowered to %i, %j -> waits and says why', (isr, replicationFactor, facts) => {
    const image = alter(withTopic(THREE, { replicas: [1, 2, 3], isr }), replicationFactor)
    expect(step(image, facts)).toBe(image)
    expect(
      obstacleTo(
        contextOf(image),
        { topic: topicNamed(image, 't'), replicationFactor },
        { ...FACTS, ...facts },
      ),
    ).toMatch(/^t\/0 has too few replicas that are in sync/)
  })

  it('damaged history in the object store -> no replica is dropped', () => {
    const whole = alter(withTopic(THREE, { replicas: [1, 2, 3] }), 1)
    const damage = {
      damaged: [{ startOffset: 0, endOffset: 5 }],
      lost: [],
      resumeOffset: 0,
      hasUnaskedReplica: false,
      problem: 'missing',
    }
    const partitions = [
      { ...partition(whole), remoteLog: { version: 1, range: emptyRange(0), source: null, damage } },
    ]
    const image = { ...whole, topics: new Map([[TOPIC, { ...topicNamed(whole, 't'), partitions }]]) }
    expect(step(image)).toBe(image)
    expect(partition(reassign(cordon(image, 3), [1, 2])).replicas).toEqual([1, 2, 3])
  })

  it.each<[number[], number[], boolean]>([
    [[1], [1], true],
    [[1, 2], [1, 2], true],
    [[1, 2], [1], false],
    [[1], [2, 3], false],
  ])('a drain keeps %j, and %j are damaged -> refused is %s', (replicas, damaged, isRefused) => {
    const image = cordon(cordon(withTopic(THREE, { replicas: [1, 2, 3] }), 2), 3)
    const request = [{ topic: 't', partition: 0, replicas }]
    const { response } = decideReassign(contextOf(image), request, (id) => damaged.includes(id))
    expect(response.partitions[0]!.error?.detail ?? null).toEqual(
      isRefused ? expect.stringContaining('last intact copy') : null,
    )
  })

  it('more partitions than fit into a step -> several steps, then the change ends and the choice stays', () => {
    let image = step(
      alter(withTopic(THREE, { replicas: [1, 2, 3], partitions: RECORDS_PER_STEP_MAX + 1 }), 1),
    )
    expect(moving(image, 't')).toBe(RECORDS_PER_STEP_MAX)
    expect(imageOfRecords(recordsOfImage(image))).toEqual(image)
    const checked = step(image)
    const removals = topicNamed(checked, 't').partitions.flatMap(
      (each) => decideReplicaRemoval(contextOf(checked), checked, { ...each, topicId: TOPIC }).records,
    )
    image = step(apply(checked, removals))
    expect(replicationOf(image)).toEqual({ requested: 1, target: null })
    expect(replicationOf(alter(image, null))).toEqual({ requested: null, target: 3 })
  })

  it.each<[TopicFixture, number, RegExp]>([
    [{ replicas: [1] }, 0, /must be 1 to 64/],
    [{ replicas: [1] }, 4, /needs 4 brokers/],
    [{ replicas: [1, 2], observers: [2] }, 3, /promote an observer/],
    [{ replicas: [1, 2, 3], configs: { 'min.insync.replicas': '2' } }, 1, /--config min.insync.replicas=1/],
  ])('%j to %i -> refused', (topic, factor, message) => {
    expect(() => alter(withTopic(THREE, topic), factor)).toThrow(message)
  })

  it('too little memory -> refused', () => {
    const context = contextOf(withTopic(THREE, { replicas: [1], partitions: 3 }))
    const request = { topic: 't', replicationFactor: 3, validateOnly: false }
    const replicasMax = new Map([1, 2, 3].map((id) => [id, 2]))
    expect(() => decideReplicationFactor({ ...context, replicasMax }, request, UNSET)).toThrow(/only 4 more/)
  })

  it('an operator cancels one of its moves -> the change ends', () => {
    const image = reassign(step(alter(withTopic(THREE, { replicas: [1] }), 3)), null)
    expect(replicationOf(image)).toEqual({ requested: 3, target: null })
    expect(step(image)).toBe(image)
  })

  it('a reassignment to fewer replicas -> a choice, unless it empties cordoned brokers', () => {
    const image = withTopic(THREE, { replicas: [1, 2, 3] })
    expect(replicationOf(reassign(image, [1, 2]))).toEqual({ requested: 2, target: null })
    const shrunk = reassign(cordon(cordon(image, 2), 3), [1])
    expect([targetOf(shrunk), replicationOf(shrunk)]).toEqual([[1], undefined])
  })

  it('the second step of moving a single replica -> no choice, so health still names the topic', () => {
    const moved = reassign(
      withTopic(THREE, { replicas: [1, 2], configs: { 'min.insync.replicas': '1' } }),
      [1],
    )
    expect([targetOf(moved), replicationOf(moved)]).toEqual([[1], undefined])
  })
})

describe('replicaProblems', () => {
  const voters = [1, 101, 102].map((nodeId) => ({ nodeId, directoryId: directory(nodeId), url: null }))
  const withDefault = (value: string): ClusterImage => ({
    ...clusterOf([1, 2, 3, 4, 5]),
    staticTopicDefaults: new Map([['default.replication.factor', value]]),
  })

  it.each<[ClusterImage, TopicFixture, string[]]>([
    [clusterOf([1]), { replicas: [1] }, []],
    [THREE, { replicas: [1, 2, 3] }, []],
    [THREE, { replicas: [1], requested: 1 }, []],
    [THREE, { replicas: [1, 2], requested: 2 }, []],
    [withDefault('1'), { replicas: [1] }, []],
    [withDefault('5'), { replicas: [1, 2, 3] }, []],
    [THREE, { replicas: [1] }, ['too-few-replicas: topic alter t --replication-factor 3 --wait']],
    [
      THREE,
      { replicas: [1], requested: 2 },
      ['too-few-replicas: topic alter t --replication-factor 2 --wait'],
    ],
    [
      THREE,
      { name: '-t', replicas: [1] },
      ['too-few-replicas: topic alter --topic=-t --replication-factor 3 --wait'],
    ],
    [
      clusterOf([1, 2]),
      { replicas: [1] },
      ['too-few-replicas: topic alter t --replication-factor default --wait'],
    ],
    [
      withDefault('1'),
      { name: OFFSETS, replicas: [1] },
      [`too-few-replicas: topic alter ${OFFSETS} --replication-factor default --wait`],
    ],
    [{ ...clusterOf([1]), voters }, { replicas: [1] }, ['too-few-brokers: broker list']],
    [cordon(THREE, 3), { replicas: [1, 2] }, ['too-few-brokers: broker list']],
    [THREE, { replicas: [1, 2, 3], observers: [3] }, ['too-few-brokers: broker list']],
    [
      THREE,
      { replicas: [1, 2, 3], configs: { 'min.insync.replicas': '3' } },
      ['min-isr-equals-replicas: topic alter t --config min.insync.replicas=2'],
    ],
  ])('case %#', (cluster, topic, expected) => {
    const findings = replicaProblems(withTopic(cluster, topic), UNSET)
    expect(findings.map(({ code, command }) => `${code}: ${command}`)).toEqual(expected)
  })

  it('new replicas that are not in sync yet -> still a problem', () => {
    const image = step(alter(withTopic(THREE, { replicas: [1] }), 3))
    expect(replicaProblems(image, UNSET)).toMatchObject([{ code: 'too-few-replicas', topics: ['t'] }])
  })
})
