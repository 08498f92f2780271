import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import type { ClusterImage, PartitionImage } from '../../../../src/core/metadata/cluster-image.ts'
import { imageOfRecords, recordsOfImage } from '../../../../src/core/metadata/image-snapshot.ts'
import { decideBackupChange } from '../../../../src/core/metadata/object-storage/decide-backup.ts'
import { assessSurvivor, type LocalLog } from '../../../../src/core/metadata/recovery/assess-survivor.ts'
import {
  EPOCH_GAP,
  METADATA_OFFSET_GAP,
  type RecoveryInput,
  recoverImage,
} from '../../../../src/core/metadata/recovery/recovered-image.ts'
import { PRODUCER_IDS_PER_BLOCK } from '../../../../src/model/limits.ts'
import {
  clusterOf,
  contextOf,
  decided,
  directory,
  id128,
  partition,
  TOPIC,
  violations,
  withTopic,
} from '../cluster-fixture.ts'

const LOG: LocalLog = {
  topicId: TOPIC,
  partition: 0,
  startOffset: 0,
  endOffset: 10,
  lastLeaderEpoch: 0,
  damagedRecords: 0,
  mayLackLastRecords: false,
}
const EMPTY_LOG: LocalLog = { ...LOG, endOffset: 0, lastLeaderEpoch: -1 }

function imageWith(changes: Partial<PartitionImage> = {}): ClusterImage {
  const image = withTopic(clusterOf([1, 2, 3, 4]), [{ replicas: [1, 2, 3] }])
  const partitions = [{ ...partition(image), ...changes }]
  return { ...image, topics: new Map([[TOPIC, { ...image.topics.get(TOPIC)!, partitions }]]) }
}

function recover(given: Partial<RecoveryInput>, seed = 1) {
  const input: RecoveryInput = {
    nodeId: 1,
    image: imageWith(),
    logs: [LOG],
    keptBrokers: [],
    recoveryId: '1-0123456789abcdef',
    directoryId: directory(1),
    voterDirectoryId: directory(1),
    term: 5,
    lastBrokerEpoch: null,
    wallMs: 1_000,
    ...given,
  }
  const assessment = assessSurvivor(input)
  return { assessment, ...recoverImage(input, assessment, seededRandom(seed)) }
}

describe('a forced recovery on node 1', () => {
  const elsewhere = { replicas: [2, 3, 4], isr: [2, 3], leader: 2 }
  const movingHere = { ...elsewhere, replicas: [2, 3, 1], reassignment: { original: [2, 3], target: [1, 2] } }
  const outOfSync = { isr: [2, 3], leader: 2 }

  it.each<[string, Partial<PartitionImage>, Partial<RecoveryInput>, string]>([
    ['in the ISR', {}, {}, 'in-sync on 1, eligible 1'],
    ['in the ELR', { isr: [], elr: [1], leader: null }, {}, 'in-sync on 1, eligible 1'],
    ['out of sync', outOfSync, {}, 'possibly-behind on 1, eligible 1'],
    ['out of sync and empty', outOfSync, { logs: [EMPTY_LOG] }, 'possibly-behind on 1, eligible 1'],
    ['an observer', { ...outOfSync, observers: [1] }, {}, 'possibly-behind on 1, eligible 1'],
    [
      'a doubtful end',
      {},
      { logs: [{ ...LOG, mayLackLastRecords: true }] },
      'possibly-behind on 1, eligible 1',
    ],
    ['a later epoch', {}, { logs: [{ ...LOG, lastLeaderEpoch: 3 }] }, 'possibly-behind on 1, eligible 1'],
    ['a log of a move that it missed', elsewhere, {}, 'possibly-behind on 1, eligible 1'],
    ['a move that has copied nothing', movingHere, { logs: [EMPTY_LOG] }, 'no-replica on 2,3,1, eligible '],
    ['no log', elsewhere, { logs: [] }, 'no-replica on 2,3,4, eligible '],
    ['its log is gone', {}, { logs: [] }, 'no-replica on 1,2,3, eligible '],
    ['its log is corrupt', {}, { logs: [{ ...LOG, endOffset: null }] }, 'no-replica on 1,2,3, eligible '],
    ['a kept broker has a replica', {}, { keptBrokers: [3] }, 'awaits-election on 1,3, eligible '],
    ['a kept broker has none', {}, { keptBrokers: [4] }, 'in-sync on 1, eligible 1'],
  ])('%s', (_, changes, given, expected) => {
    const { assessment, image } = recover({ image: imageWith(changes), ...given })
    const { replicas, elr } = partition(image)
    expect(
      `${assessment.topics[0]!.partitions[0]!.outcome} on ${replicas.join()}, eligible ${elr.join()}`,
    ).toBe(expected)
    expect(violations(image)).toEqual([])
    expect(replicas.filter((id) => !image.brokers.has(id))).toEqual([])
    expect(imageOfRecords(recordsOfImage(image))).toEqual(image)
  })

  it('counters -> skip a gap above everything that the directory has seen, differently in each recovery', () => {
    const given = {
      image: { ...imageWith(), producerIdBase: 2 ** 30 },
      logs: [{ ...LOG, topicId: id128('unknown'), lastLeaderEpoch: 2 ** 25 }],
      lastBrokerEpoch: 2 ** 29,
    }
    const { image, term } = recover(given)
    expect(image.metadataOffset).toBeGreaterThanOrEqual(2 ** 29 + METADATA_OFFSET_GAP)
    expect(image.recovery!.firstProducerId).toBe((2 ** 30 + image.metadataOffset) * PRODUCER_IDS_PER_BLOCK)
    expect(partition(image).leaderEpoch).toBeGreaterThanOrEqual(2 ** 25 + EPOCH_GAP)
    expect(term).toBeGreaterThanOrEqual(5 + EPOCH_GAP)
    expect(recover(given, 2).image.metadataOffset).not.toBe(image.metadataOffset)
  })

  it('a running backup -> is forgotten, and does not count as removed', () => {
    const begin = { type: 'begin', isScheduled: false, isFull: false, startedAtMs: 1 } as const
    const backupId = '20260131T235900Z-0k3j9x1b7q'
    const before = decided(
      imageWith(),
      decideBackupChange(contextOf(imageWith()), { backupId, change: begin }),
    )
    const { backups, removedBackups } = recover({ image: before }).image
    expect([before.backups.size, backups.size, removedBackups]).toEqual([1, 0, []])
  })

  it.each<[string, Partial<RecoveryInput>, string]>([
    [
      'an unknown kept broker',
      { keptBrokers: [9] },
      'the other brokers in the metadata of node 1 are [2, 3, 4]',
    ],
    ['itself as a kept broker', { keptBrokers: [1] }, 'Broker 1 cannot be kept'],
    ['no producer ids left', { lastBrokerEpoch: 2 ** 32 }, 'Restore a backup instead'],
  ])('%s -> refused', (_, given, message) => {
    expect(() => recover(given)).toThrow(message)
  })
})

it('a recovery on a standby that was removed -> only its own directory is admitted again', () => {
  const standbys = { nodeIds: [], removedDirectoryIds: [directory(9), directory(8)] }
  const { image } = recover({ image: { ...imageWith(), standbys }, directoryId: directory(9) })
  expect(image.standbys!.removedDirectoryIds).toEqual([directory(8)])
})
