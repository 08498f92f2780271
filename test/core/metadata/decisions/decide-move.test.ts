import { describe, expect, it } from 'vitest'
import { type ClusterImage, partitionsOf } from '../../../../src/core/metadata/cluster-image.ts'
import { decideMoveStep, type MoveFacts } from '../../../../src/core/metadata/decisions/decide-move.ts'
import { decideReassign } from '../../../../src/core/metadata/decisions/decide-reassign.ts'
import { decideStandbyChange } from '../../../../src/core/metadata/decisions/decide-standby.ts'
import type { DecisionContext } from '../../../../src/core/metadata/decisions/decision.ts'
import {
  brokerEligibility,
  changeRecordIfDifferent,
  maybeCompleteReassignment,
} from '../../../../src/core/metadata/partition-change.ts'
import { METADATA_VERSION } from '../../../../src/model/metadata-format-changes.ts'
import type { StandbyStatus } from '../../../../src/model/standby/standby-status.ts'
import {
  apply,
  CAUSE,
  clusterOf,
  contextOf,
  decided,
  directory,
  type PartitionFixture,
  partition,
  TOPIC,
  violations,
  withFencing,
  withTopic,
} from '../cluster-fixture.ts'

interface Layout {
  readonly voters?: readonly number[]
  readonly standbys?: readonly number[]
  readonly partitions?: readonly PartitionFixture[]
  readonly requested?: number
  readonly racks?: Readonly<Record<number, string>>
  readonly configs?: Readonly<Record<string, string>>
}

const OLD = [1, 2, 3]
const NEW = [4, 5, 6]

function cluster(layout: Layout = {}): ClusterImage {
  const { voters = OLD, standbys = NEW, partitions = [{ replicas: OLD }], requested = null } = layout
  const image = withTopic(
    clusterOf([...voters, ...standbys], layout.racks),
    partitions,
    TOPIC,
    layout.configs,
  )
  const quorum = voters.map((nodeId) => ({ nodeId, directoryId: directory(nodeId), url: null }))
  return apply({ ...image, clusterId: 'c'.repeat(22), voters: quorum }, [
    { type: 'upgrade-finalized', metadataVersion: METADATA_VERSION },
    { type: 'standbys-changed', nodeIds: standbys, removedDirectoryIds: [] },
    {
      type: 'replication-factor-changed',
      topicId: TOPIC,
      replication: { requested, target: null },
      cause: CAUSE,
    },
  ])
}

function factsOf(image: ClusterImage, status: Partial<StandbyStatus> = {}, without = 0): MoveFacts {
  const controllers = [...image.brokers.keys()]
    .filter((id) => id !== without)
    .map((nodeId) => ({
      nodeId,
      directoryId: directory(nodeId),
      url: null,
      isNewcomer: true,
      isCaughtUp: true,
    }))
  const running = { state: 'running', reportAgeMs: 0, pointAgeMs: 100, obstacle: null } as const
  return {
    quorum: { initialVoters: OLD, configured: OLD, controllers, isSilent: () => false },
    standbys: image.standbys!.nodeIds.map((nodeId) => ({ nodeId, ...running, ...status })),
    internalFactors: { offsets: 3, transactions: 3, timers: 3 },
    hasReported: () => true,
    isDiskFull: () => false,
    isKnownIntact: () => true,
  }
}

function step(image: ClusterImage, targets = NEW, changes: Partial<MoveFacts & DecisionContext> = {}) {
  return decideMoveStep({ ...contextOf(image), ...changes }, targets, { ...factsOf(image), ...changes })
}

/** Every synchronous replica joins the ISR. */
function caughtUp(image: ClusterImage): ClusterImage {
  const records = [...partitionsOf(image)].flatMap(({ topic, partition }) => {
    const isr = partition.replicas.filter((id) => !partition.observers.includes(id))
    const state = maybeCompleteReassignment(
      { partition, brokers: brokerEligibility(image) },
      { ...partition, isr },
    )
    return changeRecordIfDifferent({ topic, partition, cause: CAUSE }, state) ?? []
  })
  return apply(image, records)
}

/** Takes all steps, and checks that none takes a log from a former node, or a vote before the partitions have moved. */
function moved(start: ClusterImage, targets: readonly number[]): ClusterImage {
  let image = start
  let observerId = start.voters[0]!.nodeId
  for (let steps = 0; steps < 40; steps++) {
    const decision = step(image, [...targets], { observerId })
    const { progress, nextControllerId } = decision.response
    if (progress.stage === 'done') return image
    if (decision.voterChange) expect(progress.partitionsMoved).toBe(progress.partitions)
    expect(decision.voterChange).not.toMatchObject({ kind: 'remove', nodeId: observerId })
    observerId = nextControllerId ?? observerId
    image = progress.waitingFor === null ? decided(image, decision) : caughtUp(image)
    expect(violations(image)).toEqual([])
    expect(image.voters.length).toBeLessThanOrEqual(9)
    for (const { partition: before } of partitionsOf(start))
      expect([...partition(image, before.partition).replicas, ...image.standbys!.nodeIds]).toEqual(
        expect.arrayContaining([...before.replicas]),
      )
  }
  throw new Error('The move does not end.')
}

/** Such as `4,5 o6`: the synchronous replicas with the leader first, and the observers. */
function layoutOf(image: ClusterImage): string[] {
  return [...partitionsOf(image)].map(({ partition: { leader, replicas, observers } }) => {
    expect(leader).toBe(replicas[0])
    const synchronous = replicas.filter((id) => !observers.includes(id)).join(',')
    return observers.length === 0 ? synchronous : `${synchronous} o${observers.join(',')}`
  })
}

const on = (...lists: number[][]): PartitionFixture[] => lists.map((replicas) => ({ replicas }))
const RECOVERED = { voters: [4], standbys: OLD, partitions: on([4], [4], [4]) }
const FIVE = [1, 2, 3, 4, 5]

describe('a whole move', () => {
  it.each<[string, Layout, number[], string[]]>([
    ['the way back', RECOVERED, OLD, ['1,2,3', '2,3,1', '3,1,2']],
    ['the way back, one replica requested', { ...RECOVERED, requested: 1 }, OLD, ['1', '2', '3']],
    ['the way back, five requested', { ...RECOVERED, requested: 5 }, OLD, ['1,2,3', '2,3,1', '3,1,2']],
    ['the way back to one node', { voters: [4], standbys: [1], partitions: on([4]) }, [1], ['1']],
    ['the recovered node stays', RECOVERED, [1, 2, 4], ['4,1,2', '1,2,4', '2,4,1']],
    ['planned', { partitions: on(OLD, OLD, OLD) }, NEW, ['4,5,6', '5,6,4', '6,4,5']],
    ['two replicas', { partitions: on([1, 2], [2, 3], [3, 1]), requested: 2 }, NEW, ['4,5', '6,4', '5,6']],
    ['an observer', { partitions: [{ replicas: OLD, observers: [3] }], requested: 2 }, NEW, ['4,5 o6']],
    [
      'no node for the observer',
      { partitions: [{ replicas: OLD, observers: [3] }], requested: 2 },
      [4, 5],
      ['4,5'],
    ],
    [
      'two of three racks are one',
      { requested: 2, partitions: on([1, 2]), racks: { 1: 'x', 2: 'x', 3: 'x', 4: 'a', 5: 'a', 6: 'b' } },
      NEW,
      ['4,6'],
    ],
    ['one node is exchanged', { partitions: on([1, 2], [2, 3]), requested: 2 }, [2, 3, 4], ['4,2', '2,3']],
    ['to fewer nodes', {}, [4], ['4']],
    ['nothing to do', { partitions: on([2, 3, 1]) }, OLD, ['2,3,1']],
    [
      'five replicas by default, and more voters than fit at once',
      { voters: FIVE, standbys: [6, 7, 8, 9, 10], partitions: on(FIVE) },
      [6, 7, 8, 9, 10],
      ['6,7,8,9,10'],
    ],
  ])('%s -> %j', (_, layout, targets, expected) => {
    const start = cluster(layout)
    const image = moved(start, targets)
    const byId = (a: number, b: number): number => a - b
    expect(layoutOf(image)).toEqual(expected)
    expect(image.voters.map(({ nodeId }) => nodeId).sort(byId)).toEqual(targets)
    expect(image.standbys!.nodeIds).toEqual(
      [...start.brokers.keys()].filter((id) => !targets.includes(id)).sort(byId),
    )
    expect(targets.filter((id) => image.brokers.get(id)!.cordoned)).toEqual([])
  })

  it('one partition has caught up, and one has not -> only the first switches, and the move names the other', () => {
    const started = decided(
      cluster({ partitions: on(OLD, OLD) }),
      step(cluster({ partitions: on(OLD, OLD) })),
    )
    const [topic] = started.topics.values()
    const first = { ...partition(started), isr: [...OLD, ...NEW] }
    const image = apply(started, [
      changeRecordIfDifferent({ topic: topic!, partition: partition(started), cause: CAUSE }, first)!,
    ])
    const switched = decided(image, step(image))
    expect(partition(switched, 0)).toMatchObject({ leader: 4, isr: NEW, observers: OLD })
    expect(partition(switched, 1)).toBe(partition(started, 1))
    expect(step(switched)).toMatchObject({
      records: [],
      response: {
        progress: { partitionsMoved: 1, waitingFor: `Node 5 is not in sync with ${topic!.name}/1 yet.` },
      },
    })
  })

  it('a target reports a damaged log -> the partition stays where it is', () => {
    const image = caughtUp(decided(cluster(), step(cluster())))
    expect(step(image, NEW, { isKnownIntact: (id) => id !== 5 })).toMatchObject({
      records: [],
      response: { progress: { waitingFor: expect.stringContaining('on node 5 is damaged') } },
    })
  })

  it('a former node has no point yet -> the move waits, and passes on its obstacle', () => {
    const image = moved(cluster(), NEW)
    const { progress } = step(
      image,
      NEW,
      factsOf(image, { pointAgeMs: null, obstacle: 'It is slow.' }),
    ).response
    expect(progress).toMatchObject({
      stage: 'points',
      waitingFor: 'Standby 1 has no consistent point yet. It is slow.',
    })
  })
})

describe('the refusals of a move', () => {
  const plain = cluster()
  const reassigned = (image: ClusterImage, replicas: number[]): ClusterImage =>
    decided(image, decideReassign(contextOf(image), [{ topic: `name-of-${TOPIC}`, partition: 0, replicas }]))
  const two = (): ClusterImage => cluster({ partitions: on([1, 2]), requested: 2 })
  const many = (): ClusterImage => cluster({ partitions: on(OLD, OLD) })
  const withVoters = (...ids: number[]): ClusterImage => ({
    ...plain,
    voters: ids.map((nodeId) => ({ nodeId, directoryId: directory(nodeId), url: null })),
  })

  it.each<[string, () => unknown, RegExp]>([
    ['no node', () => step(plain, []), /Name 1 to 9 nodes/],
    ['an unknown node', () => step(plain, [4, 9]), /Node 9 is not in the cluster.*vltava standby add 9/],
    ['a node twice', () => step(plain, [4, 4]), /Node 4 is named twice/],
    [
      'a stopped node',
      () => step(withFencing(plain, 5, { fenced: true })),
      /Node 5 is not running. Start it/,
    ],
    ['a full disk', () => step(plain, NEW, { isDiskFull: (id) => id === 6 }), /disk of node 6 is full/],
    [
      'no point',
      () => step(plain, NEW, factsOf(plain, { pointAgeMs: null })),
      /Standby 4 has no consistent point/,
    ],
    [
      'an old point',
      () => step(plain, NEW, factsOf(plain, { pointAgeMs: 90_000 })),
      /Standby 4 does not keep up/,
    ],
    [
      'an obstacle',
      () => step(plain, NEW, factsOf(plain, { obstacle: 'A conflict.' })),
      /not keep up.*A conflict/,
    ],
    [
      'a broker-only target',
      () => step(plain, NEW, factsOf(plain, {}, 5)),
      /Node 5 runs no controller.*process.roles/,
    ],
    [
      'a broker-only former node',
      () => step(withVoters(1, 2), NEW, factsOf(plain, {}, 3)),
      /Broker 3 would become a standby.*drain 3/,
    ],
    ['a controller-only voter', () => step(withVoters(1, 2, 9)), /Node 9 votes, but has never run a broker/],
    [
      'an offline partition',
      () => step(cluster({ partitions: [{ replicas: OLD, isr: [] }] })),
      /has no leader.*cluster health/,
    ],
    ['a reassignment that grows', () => step(reassigned(two(), OLD)), /are being changed.*reassign --list/],
    ['a reassignment that moves', () => step(reassigned(two(), [1, 3]), [1, 2]), /are being changed/],
    [
      'the replica limit of a target',
      () => step(many(), NEW, { replicasMax: new Map([[5, 1]]) }),
      /Node 5 cannot host.*limit of 1/,
    ],
    [
      'the replica limit of a former node',
      () => step(many(), NEW, { replicasMax: new Map([[2, 1]]) }),
      /Node 2 would become a standby.*limit is 1/,
    ],
    [
      'nine standbys',
      () => step(cluster({ standbys: [4, 5, 6, 7, 8, 9, 10] }), [4]),
      /would leave 9 standbys/,
    ],
    [
      'min.insync.replicas',
      () => step(cluster({ configs: { 'min.insync.replicas': '2' } }), [4]),
      /min.insync.replicas=1/,
    ],
  ])('%s -> refused', (_, decide, message) => {
    expect(decide).toThrow(message)
  })

  it('a target is at its replica limit, and the others suffice -> they take the replicas', () => {
    const image = cluster({ partitions: on([1], [2], [3]), requested: 1 })
    const started = decided(image, step(image, NEW, { replicasMax: new Map([[4, 0]]) }))
    expect([...partitionsOf(started)].map(({ partition }) => partition.reassignment!.target[0])).toEqual([
      5, 6, 5,
    ])
  })
})

describe('several new standbys', () => {
  const add = (image: ClusterImage, nodeId: number, ...otherNodeIds: number[]) =>
    decideStandbyChange(contextOf(image), {
      nodeId,
      otherNodeIds,
      change: 'add',
      incarnationLiveness: () => 'silent',
    })

  it('one is a standby already -> the others are added in one batch', () => {
    expect(add(cluster(), 4, 8, 7).records).toMatchObject([{ nodeIds: [4, 5, 6, 7, 8] }])
  })

  it.each([
    [[7, 8, 3], /Node 3 votes.*cluster move-to/],
    [[7, 8, 9, 10, 11, 12], /can have 8 standbys, and this one would have 9/],
  ])('%j -> all are refused', ([first, ...others], message) => {
    expect(() => add(cluster(), first!, ...others)).toThrow(message)
  })
})
