import { describe, expect, it } from 'vitest'
import type { MetadataRecord } from '../../../src/core/metadata/metadata-records.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { CAUSE, id128, TOPIC } from '../../core/metadata/cluster-fixture.ts'
import { violationOf } from './fixtures.ts'
import { Placements } from './placements.ts'

const cause = CAUSE

function registered(brokerId: number, rack: string | null = null, host?: string): MetadataRecord {
  const run = {
    brokerEpoch: brokerId,
    incarnationId: id128('run'),
    directoryId: id128('disk'),
    url: 'ws://a:1',
  }
  return { type: 'broker-registered', brokerId, ...run, cause, rack, host, metadataVersion: 0 }
}

function fencing(brokerId: number, fenced: boolean, shuttingDown = false): MetadataRecord {
  const state = { fenced, shuttingDown, metadataVersion: null }
  return { type: 'broker-fencing-changed', brokerId, brokerEpoch: brokerId, ...state, cause }
}

function cordon(brokerId: NodeId, cordoned = true): MetadataRecord {
  return { type: 'broker-cordon-changed', brokerId, cordoned, cause }
}

function unregistered(brokerId: number): MetadataRecord {
  return { type: 'broker-unregistered', brokerId, brokerEpoch: brokerId, cause }
}

function created(replicas: readonly NodeId[], partition = 0): MetadataRecord {
  const state = { replicas, isr: replicas, leader: replicas[0]!, observers: [], synced: true }
  return { type: 'partition-created', topicId: TOPIC, partition, ...state, cause }
}

function moved(replicas: readonly NodeId[] | null): MetadataRecord {
  const none = {
    elr: [],
    lastKnownElr: [],
    droppedTails: [],
    observers: [],
    synced: true,
    reassignment: null,
  }
  const state = { isr: [1], leader: 1, leaderEpoch: 1, partitionEpoch: 1, ...none }
  return { type: 'partition-changed', topicId: TOPIC, partition: 0, ...state, replicas, cause }
}

/** Four brokers that are alive, in two racks: 1 and 3, 2 and 4. */
const inRacks = [1, 2, 3, 4].flatMap((id) => [
  registered(id, id % 2 === 0 ? 'even' : 'odd'),
  fencing(id, false),
])
const alive = [1, 2, 3].flatMap((id) => [registered(id), fencing(id, false)])

function check(records: readonly MetadataRecord[]): {
  readonly violation: string | null
  readonly placements: Placements
} {
  const placements = new Placements()
  const violation = violationOf(() => {
    for (const [at, record] of records.entries()) placements.committed([record], at + 1)
  })
  return { violation, placements }
}

const found = (...records: readonly MetadataRecord[]): string | null => check(records).violation

describe('RACKS: where a new partition begins', () => {
  const spread = (...records: readonly MetadataRecord[]): [string | null, number] => {
    const { violation, placements } = check([...inRacks, ...records])
    return [violation, placements.spread]
  }

  it('in as many racks as it can -> counted where it could have been in fewer', () => {
    expect(spread(created([1, 2]))).toEqual([null, 1])
    expect(spread(created([3, 4, 1]))).toEqual([null, 0])
    expect(spread(created([2]))).toEqual([null, 0])
    expect(spread(created([1, 2, 3, 4]))).toEqual([null, 0])
  })

  it('in fewer -> violation', () => {
    expect(spread(created([1, 3]))[0]).toBe('RACKS')
  })

  it('a rack is down -> it counts, unless the partition could not be written then; a cordoned one does not', () => {
    const third = registered(5, 'a third')
    expect(spread(third, created([1, 2, 3]))[0]).toBe('RACKS')
    expect(check([...inRacks, third, created([1, 2, 5])]).placements.duringOutage).toBe(1)
    expect(spread(third, created([1, 2]))[0]).toBe(null)
    expect(spread(third, created([1, 5]))[0]).toBe('RACKS')
    expect(spread(third, fencing(5, false), cordon(5), created([1, 2, 3]))[0]).toBe(null)
  })

  it('two replicas share a host without need -> violation, unless a host is unknown', () => {
    const onHosts = ['a', 'a', 'b'].flatMap((host, i) => [
      registered(i + 1, null, host),
      fencing(i + 1, false),
    ])
    expect(found(...onHosts, created([1, 3]))).toBe(null)
    expect(found(...onHosts, created([1, 2]))).toBe('HOSTS')
    expect(found(...onHosts, registered(4), created([1, 2]))).toBe(null)
  })

  it('a partition that is moved -> not asked', () => {
    expect(spread(created([1, 2]), moved([1, 3]))).toEqual([null, 1])
  })
})

describe('REMOVAL: brokers that are taken away', () => {
  it('a new partition, or a move, brings a replica to a cordoned broker -> violation', () => {
    expect(found(...alive, cordon(3), created([1, 3]))).toBe('REMOVAL')
    expect(found(...alive, created([1, 2]), cordon(3), moved([1, 2, 3]))).toBe('REMOVAL')
    expect(found(...alive, cordon(3), fencing(3, true), registered(3), fencing(3, false), created([3]))).toBe(
      'REMOVAL',
    )
  })

  it('it keeps what it has, and gets replicas again once it is uncordoned -> none; what passes it over is counted', () => {
    expect(found(...alive, created([1, 3]), cordon(3), moved([3, 2]), moved(null))).toBe(null)
    expect(found(...alive, cordon(3), cordon(3, false), created([1, 3]))).toBe(null)
    const { placements } = check([
      ...alive,
      created([1, 2]),
      cordon(3),
      created([1, 2], 1),
      moved([1]),
      moved([1, 2]),
    ])
    expect(placements.passedOver).toBe(2)
  })

  it('a replica comes to an unknown broker -> violation', () => {
    expect(found(...alive, created([1, 4]))).toBe('REMOVAL')
    expect(found(...alive, fencing(3, true), unregistered(3), created([1, 3]))).toBe('REMOVAL')
  })

  it('a broker goes that is not fenced, or hosts a replica -> violation', () => {
    expect(found(...alive, unregistered(3))).toBe('REMOVAL')
    expect(found(...alive, created([1, 3]), fencing(3, true), unregistered(3))).toBe('REMOVAL')
    expect(found(...alive, created([1]), created([1, 3], 1), fencing(3, true), unregistered(3))).toBe(
      'REMOVAL',
    )
  })

  it('it hosts nothing any more -> none; one that comes back is not cordoned', () => {
    const gone = [fencing(3, true), unregistered(3)]
    expect(found(...alive, created([1, 3]), moved([1, 2]), ...gone)).toBe(null)
    expect(found(...alive, created([1, 3]), { type: 'topic-deleted', topicId: TOPIC }, ...gone)).toBe(null)
    const back = [registered(3), fencing(3, false)]
    expect(found(...alive, cordon(3), ...gone, ...back, created([1, 3]))).toBe(null)
  })
})
