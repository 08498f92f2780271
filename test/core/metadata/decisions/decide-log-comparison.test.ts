import { describe, expect, it } from 'vitest'
import { discardableBelowEpoch } from '../../../../src/core/metadata/accepted-loss.ts'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import { planUncleanElection } from '../../../../src/core/metadata/decisions/decide-elections.ts'
import {
  recoverPartition,
  suspendLeaders,
} from '../../../../src/core/metadata/decisions/decide-unclean-recovery.ts'
import { imageOfRecords, recordsOfImage } from '../../../../src/core/metadata/image-snapshot.ts'
import type { Cause } from '../../../../src/core/metadata/metadata-records.ts'
import {
  type PartitionState,
  unconditionalChangeRecord,
} from '../../../../src/core/metadata/partition-change.ts'
import {
  apply,
  CAUSE,
  clusterOf,
  contextOf,
  partition,
  show,
  TOPIC,
  withFencing,
  withTopic,
} from '../cluster-fixture.ts'
import { logOf, type Responses, surveyOf } from '../survey-fixture.ts'

const CREATED = withTopic(clusterOf([1, 2, 3]), [{ replicas: [1, 2, 3] }], TOPIC, {
  'min.insync.replicas': '2',
})
const targetIn = (image: ClusterImage) => ({ topic: image.topics.get(TOPIC)!, partition: partition(image) })
const permissions = (image: ClusterImage) =>
  [1, 2, 3].map((id) => discardableBelowEpoch(partition(image), id))
const stateOf = (image: ClusterImage) => show(partition(image)).replace(/ epochs.*/, '')

function changed(
  image: ClusterImage,
  state: Partial<PartitionState>,
  kind: Cause['kind'] = 'operator',
): ClusterImage {
  const change = { ...targetIn(image), cause: { ...CAUSE, kind } }
  return apply(image, [
    unconditionalChangeRecord(change, { leader: null, isr: [], elr: [], lastKnownElr: [], ...state }),
  ])
}

/** Brokers without a response are down. */
function compare(offline: ClusterImage, responses: Responses, waitedMs = 0): string {
  const image = [1, 2, 3]
    .filter((id) => (responses[id] ?? 'starting') === 'starting')
    .reduce((before, id) => withFencing(before, id, { fenced: true }), offline)
  const wait = { survey: surveyOf(image, responses), waitedMs, downWaitMs: 10_000 }
  const record = recoverPartition(contextOf(image), targetIn(image), wait)
  if (record === null) return 'waits'
  const after = apply(image, [record])
  expect(partition(after).acceptedLoss?.leaderEpoch).toBe(partition(image).acceptedLoss?.leaderEpoch)
  return stateOf(after)
}

const OLD = logOf('0:10', { highWatermark: 10 })
const FULL = logOf('0:100', { highWatermark: 100 })
const UNPROVEN = logOf('0:100', { highWatermark: 10 })
const forked = (highWatermark: number) => logOf('0:10 2:200', { highWatermark })

describe('a comparison of logs', () => {
  it('an unclean election meanwhile -> accepts a loss only for a named replica', () => {
    const image = changed(CREATED, { elr: [1, 2] })
    const election = { target: targetIn(image), survey: surveyOf(image, { 1: FULL, 2: FULL, 3: FULL }) }
    expect(planUncleanElection(image, { ...election, wanted: null }).error?.code).toBe('ELECTION_NOT_NEEDED')
    expect(planUncleanElection(image, { ...election, wanted: 3 }).leader).toBe(3)
  })

  it.each<[string, number[], Responses, string, number?]>([
    ['equal logs', [2, 3], { 1: FULL, 2: FULL, 3: FULL }, 'leader 2 isr 2 elr 3'],
    [
      'REP-44: an old disk that has missed a deletion',
      [1, 3],
      { 1: FULL, 2: FULL, 3: { ...FULL, logStartOffset: 10 } },
      'leader 3 isr 3 elr 1',
    ],
    ['an old disk', [1, 3], { 1: OLD, 2: FULL, 3: FULL }, 'leader 3 isr 3 lost 1'],
    ['stale high watermarks', [1, 3], { 1: OLD, 2: UNPROVEN, 3: UNPROVEN }, 'leader 3 isr 3 elr 1'],
    [
      'a tail that two eligible replicas lack',
      [1, 2],
      { 1: OLD, 2: OLD, 3: UNPROVEN },
      'leader 1 isr 1 elr 2',
    ],
    ['the rest of the ELR is down', [1, 2], { 1: OLD, 3: FULL }, 'leader none isr empty elr 2 lost 1'],
    ['the whole ELR is old', [1], { 1: OLD, 2: UNPROVEN, 3: FULL }, 'leader 2 isr 2 lost 1'],
    ['the whole ELR is old, and a replica is down', [1], { 1: OLD, 3: FULL }, 'waits'],
    ['that replica stays down', [1], { 1: OLD, 3: FULL }, 'leader 3 isr 3 lost 1', 10_000],
    ['a replica is starting', [1], { 1: OLD, 3: 'starting' }, 'waits'],
    ['it starts slowly', [1], { 1: OLD, 3: 'starting' }, 'leader 1 isr 1', 1_000],
    ['the old disk has uncommitted new records', [1, 2], { 1: forked(10), 2: FULL }, 'leader 2 isr 2 lost 1'],
    [
      'it has committed new records',
      [1],
      { 1: forked(200), 2: FULL, 3: FULL },
      'leader none isr empty lost 1',
    ],
    ['it may have committed some', [1], { 1: forked(10), 2: FULL, 3: FULL }, 'leader none isr empty lost 1'],
    ['a longer log with another uncommitted tail', [1], { 1: FULL, 2: forked(10) }, 'leader 1 isr 1'],
    ['a longer log with damage', [1], { 1: OLD, 2: { ...UNPROVEN, damagedRecords: 1 } }, 'leader 1 isr 1'],
    [
      'retention has passed a replica',
      [1],
      { 1: logOf('3:300', { logStartOffset: 200 }), 2: FULL },
      'leader 1 isr 1',
    ],
    [
      'the refused leader cannot report',
      [1, 2],
      { 2: { ...FULL, refusedLeader: 1 } },
      'leader 2 isr 2 lost 1',
    ],
  ])('%s', (_, elr, responses, expected, waitedMs = 0) => {
    expect(compare(changed(CREATED, { elr }), responses, waitedMs)).toBe(expected)
  })

  it('an observer has more -> it leads only for records that it knows to be committed', () => {
    const image = changed(CREATED, { elr: [1], observers: [3] })
    expect(compare(image, { 1: OLD, 2: OLD, 3: UNPROVEN })).toBe('leader 1 isr 1')
    expect(compare(image, { 1: OLD, 2: OLD, 3: FULL })).toBe('leader 3 isr 3 lost 1')
  })

  it('a log that an unclean election gave up -> does not come back', () => {
    const elected = changed(CREATED, { leader: 2, isr: [2] }, 'unclean-election')
    expect(compare(changed(elected, { elr: [2] }), { 1: FULL, 2: OLD })).toBe('leader 2 isr 2')
  })
})

describe('a reported conflict', () => {
  it.each([
    ['from a follower', 2, 0, 1],
    ['of another leader epoch', 2, 1, 0],
    ['from the leader', 1, 0, 1],
  ])('%s', (_, brokerId, leaderEpoch, count) => {
    const conflict = { topicId: TOPIC, partition: 0, leaderEpoch, replicaId: 2 }
    const context = contextOf(CREATED)
    const records = suspendLeaders(context, { brokerId, conflicts: [conflict, conflict], earlier: [] })
    expect(records).toMatchObject(Array(count).fill({ leader: null, elr: [1, 2, 3] }))
  })
})

describe('the permission to discard committed records', () => {
  const elected = changed(CREATED, { leader: 2, isr: [2] }, 'unclean-election')
  const later = changed(changed(elected, { leader: 2, isr: [2, 3] }), { leader: 3, isr: [3] })

  it('outlasts clean elections and snapshots, and ends for each replica that rejoins', () => {
    expect(permissions(elected)).toEqual([1, -1, 1])
    expect(permissions(later)).toEqual([1, -1, -1])
    expect(permissions(imageOfRecords(recordsOfImage(later)))).toEqual([1, -1, -1])
  })

  it('an election of the longest truncated log -> grants none', () => {
    expect(permissions(changed(CREATED, { leader: 2, isr: [2] }, 'longest-log'))).toEqual([-1, -1, -1])
  })

  it('a snapshot of an older release -> assumed for the replicas outside the ISR', () => {
    const records = [...recordsOfImage(changed(CREATED, { leader: 2, isr: [2, 3] }))]
    expect(permissions(imageOfRecords(records))).toEqual([-1, -1, -1])
    const older = records.map((one) =>
      one.type === 'snapshot' ? { ...one, tracksAcceptedLoss: false } : one,
    )
    expect(permissions(imageOfRecords(older))).toEqual([1, -1, -1])
  })
})

describe('a suspect election', () => {
  const failedOver = changed(CREATED, { leader: 2, isr: [2] })

  it('is remembered through later elections and a snapshot', () => {
    const elected = changed(failedOver, { leader: 3, isr: [3] })
    const later = changed(changed(elected, { leader: 3, isr: [1, 3] }), { leader: 1, isr: [1] })
    expect(partition(imageOfRecords(recordsOfImage(later))).suspectElectionEpoch).toBe(2)
  })

  it.each(['replica-caught-up', 'broker-caught-up'] as const)('is neither a failover nor %s', (kind) => {
    const elected = changed(failedOver, { leader: 3, isr: [3] }, kind)
    expect(partition(elected).suspectElectionEpoch).toBeUndefined()
  })
})
