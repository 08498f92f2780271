import { describe, expect, it } from 'vitest'
import { type ClusterImage, choreBrokerOf } from '../../../../src/core/metadata/cluster-image.ts'
import { decideReassign } from '../../../../src/core/metadata/decisions/decide-reassign.ts'
import { decideReplicaRole } from '../../../../src/core/metadata/decisions/decide-replica-role.ts'
import { decideStandbyChange } from '../../../../src/core/metadata/decisions/decide-standby.ts'
import { imageDeltaForBroker } from '../../../../src/core/metadata/image-delta.ts'
import { imageOfRecords, recordsOfImage } from '../../../../src/core/metadata/image-snapshot.ts'
import { REPLICAS_PER_BROKER_MAX, STANDBYS_MAX } from '../../../../src/model/limits.ts'
import { METADATA_VERSION } from '../../../../src/model/metadata-format-changes.ts'
import {
  apply,
  clusterOf,
  contextOf,
  decided,
  directory,
  partition,
  registered,
  TOPIC,
  withFencing,
  withTopic,
} from '../cluster-fixture.ts'

const topic = `name-of-${TOPIC}`

function change(image: ClusterImage, nodeId: number, kind: 'add' | 'remove' | 'promote'): ClusterImage {
  const request = { nodeId, change: kind, incarnationLiveness: () => 'silent' as const }
  return decided(image, decideStandbyChange(contextOf(image), request))
}

function moving(image: ClusterImage, replicas: number[]): ClusterImage {
  return decided(image, decideReassign(contextOf(image), [{ topic, partition: 0, replicas }]))
}

/** Node 1 votes, and the nodes 1 to 3 have the only partition. */
function cluster(): ClusterImage {
  const image = withTopic(clusterOf([1, 2, 3, 4, 5]), [{ replicas: [1, 2, 3] }])
  const formed = {
    ...image,
    clusterId: 'c'.repeat(22),
    voters: [{ nodeId: 1, directoryId: directory(1), url: null }],
  }
  return apply(formed, [{ type: 'upgrade-finalized', metadataVersion: METADATA_VERSION }])
}

describe('changes of the standbys', () => {
  it.each([
    ['a voter is added', () => change(cluster(), 1, 'add'), 'vltava quorum remove-voter 1'],
    [
      'a broker with a synchronous replica is added',
      () => change(cluster(), 2, 'add'),
      'vltava broker drain 2',
    ],
    ['an ordinary broker is removed', () => change(cluster(), 4, 'remove'), 'is not a standby'],
    ['a running standby is removed', () => change(change(cluster(), 4, 'add'), 4, 'remove'), 'Stop it first'],
    [
      'one that has not started is promoted',
      () => change(change(cluster(), 9, 'add'), 9, 'promote'),
      'Start it first',
    ],
    [
      'one too many is added',
      () =>
        Array.from({ length: STANDBYS_MAX + 1 }, (_, i) => 10 + i).reduce(
          (image, id) => change(image, id, 'add'),
          cluster(),
        ),
      'Remove one first',
    ],
  ])('%s -> refused, with the remedy', (_, attempt, remedy) => {
    expect(attempt).toThrow(remedy)
  })

  it('one is promoted during a reassignment -> it becomes a further target of that', () => {
    const image = change(moving(change(cluster(), 4, 'add'), [1, 2, 5]), 4, 'promote')
    expect(partition(image).reassignment).toEqual({ original: [1, 2, 3], target: [1, 2, 5, 4] })
  })

  it('a node is added before it registers -> it registers as a standby, also by a snapshot, and adding it again does nothing', () => {
    const image = withFencing(registered(change(cluster(), 0, 'add'), 0), 0, { fenced: false })
    expect(image.brokers.get(0)!.isStandby).toBe(true)
    expect(choreBrokerOf(image)).toBe(1)
    expect(imageOfRecords(recordsOfImage(image))).toEqual(image)
    expect(change(image, 0, 'add')).toBe(image)
  })

  it('an observer is added -> it leaves the replicas, and keeps its log', () => {
    const request = { topic, partition: 0, brokerId: 3, role: 'observer' } as const
    const before = decided(cluster(), decideReplicaRole(contextOf(cluster()), request))
    const after = change(before, 3, 'add')
    expect(partition(after)).toMatchObject({ replicas: [1, 2], observers: [] })
    expect(imageDeltaForBroker(3, before, after)).toMatchObject({ follow: [{}], partitionsToStop: [] })
  })

  it('a running broker is added -> it follows partitions that have not changed', () => {
    const before = cluster()
    const after = change(before, 4, 'add')
    expect(imageDeltaForBroker(4, before, after).follow).toHaveLength(1)
    expect(imageDeltaForBroker(5, before, after).newOrChangedPartitions).toEqual([])
  })

  it.each([
    [REPLICAS_PER_BROKER_MAX + 1, undefined, 'Broker 4 would host 10001 replicas, at most 10000 are allowed'],
    [3, 2, 'Broker 4 would host 3 replicas, but its memory limit allows 2'],
    [3, 3, null],
  ])('one is promoted with %i partitions and the memory limit %s -> refusal: %s', (count, limit, refusal) => {
    const others = Array.from({ length: count - 1 }, (_, i) => ({ replicas: [1 + (i % 3)] }))
    const image = withTopic(change(cluster(), 4, 'add'), others, 'b'.repeat(22))
    const context = { ...contextOf(image), replicasMax: new Map(limit === undefined ? [] : [[4, limit]]) }
    const promote = () =>
      decideStandbyChange(context, { nodeId: 4, change: 'promote', incarnationLiveness: () => 'silent' })
    if (refusal === null) expect(partition(decided(image, promote())).replicas).toContain(4)
    else expect(promote).toThrow(refusal)
  })

  it('one is promoted -> a reassignment adds it, and it is outside the ISR until it has caught up', () => {
    const before = change(cluster(), 4, 'add')
    const after = change(before, 4, 'promote')
    expect(partition(after)).toMatchObject({
      replicas: [1, 2, 3, 4],
      isr: [1, 2, 3],
      reassignment: { target: [1, 2, 3, 4] },
    })
    expect(after.brokers.get(4)!.isStandby).toBeUndefined()
    expect(imageDeltaForBroker(4, before, after).partitionsToStop).toEqual([])
  })
})
