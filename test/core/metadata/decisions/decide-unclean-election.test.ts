import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type {
  ClusterImage,
  PartitionImage,
  TopicAndPartitionImage,
} from '../../../../src/core/metadata/cluster-image.ts'
import {
  decidePlannedElections,
  electWithoutPlan,
  planUncleanElection,
  selectPartitions,
} from '../../../../src/core/metadata/decisions/decide-elections.ts'
import { decideReassign } from '../../../../src/core/metadata/decisions/decide-reassign.ts'
import {
  RUNNING_REPLICA_WAIT_MS,
  recoverablePartitions,
  recoverPartition,
} from '../../../../src/core/metadata/decisions/decide-unclean-recovery.ts'
import { recordsLost } from '../../../../src/core/metadata/replica-logs.ts'
import type { NodeId } from '../../../../src/model/ids.ts'
import type { RemoteLog } from '../../../../src/model/object-storage/remote-log.ts'
import { electionPages } from '../../../../src/model/unclean-election.ts'
import {
  apply,
  CAUSE,
  clusterOf,
  contextOf,
  id128,
  partition,
  registered,
  show,
  TOPIC,
  violations,
  withFencing,
  withTopic,
} from '../cluster-fixture.ts'
import { logOf, type Responses, surveyOf } from '../survey-fixture.ts'

type State = Partial<
  Pick<PartitionImage, 'elr' | 'droppedTails' | 'observers' | 'reassignment' | 'lastKnownElr'>
> & {
  readonly down?: readonly NodeId[]
  readonly isAutomatic?: boolean
}

function offline({ down = [], isAutomatic = false, ...state }: State = {}): ClusterImage {
  const configs = { 'unclean.leader.election.enable': String(isAutomatic) }
  const created = withTopic(clusterOf([1, 2, 3]), [{ replicas: [1, 2, 3] }], TOPIC, configs)
  const image = apply(created, [
    {
      ...partition(created),
      ...{ type: 'partition-changed', topicId: TOPIC, cause: CAUSE, replicas: null },
      ...{ leader: null, isr: [], leaderEpoch: 1, partitionEpoch: 1, lastKnownElr: state.elr ? [] : [1] },
      ...state,
    },
  ])
  return down.reduce((before, brokerId) => withFencing(before, brokerId, { fenced: true }), image)
}

const targetIn = (image: ClusterImage) => ({ topic: image.topics.get(TOPIC)!, partition: partition(image) })
const electionIn = (image: ClusterImage, responses: Responses, wanted: NodeId | null = null) => ({
  target: targetIn(image),
  wanted,
  survey: surveyOf(image, responses),
})
const planIn = (image: ClusterImage, responses: Responses, wanted: NodeId | null = null) =>
  planUncleanElection(image, electionIn(image, responses, wanted))

const EMPTY = logOf('')
const SHORT = logOf('0:10')
const LONG = logOf('0:30')
const cut = (brokerId: NodeId, endOffset: number) => ({ brokerId, leaderEpoch: 0, endOffset })

describe('the plan of an unclean election', () => {
  it.each<[string, State, Responses, string | RegExp]>([
    ['the longest log, not the first', {}, { 1: EMPTY, 2: SHORT, 3: LONG }, '3 loses 0,0,0'],
    ['a later epoch beats length', {}, { 1: LONG, 2: logOf('0:10 1:12'), 3: SHORT }, '2 loses 20,0,0'],
    [
      'equal logs: the intact one',
      {},
      { 1: { ...LONG, damagedRecords: 1 }, 2: LONG, 3: LONG },
      '2 loses 0,0,0',
    ],
    ['a replica that is down: unknown', { down: [3] }, { 1: SHORT, 2: LONG }, '2 loses 0,0,?'],
    ['a log that does not open: unknown', {}, { 1: 'unreadable', 2: EMPTY, 3: EMPTY }, '2 loses ?,0,0'],
    ['an observer with more', { observers: [3] }, { 1: SHORT, 2: EMPTY, 3: LONG }, '3 loses 0,0,0'],
    ['an observer with as much', { observers: [1] }, { 1: LONG, 2: LONG, 3: EMPTY }, '2 loses 0,0,0'],
    [
      'a log that contradicts the objects',
      {},
      { 1: logOf('0:5 1:40', { isBehindObjects: true }), 2: LONG, 3: EMPTY },
      '2 loses 35,0,0',
    ],
    ['a silent replica', {}, { 1: LONG, 2: LONG }, /broker 3 has not reported its log/],
    ['a starting replica', { down: [3] }, { 1: LONG, 2: LONG, 3: 'starting' }, /broker 3 is starting/],
    ['no log opens', { down: [2, 3] }, { 1: 'unreadable' }, /none of its live replicas can open its log/],
  ])('REP-30: %s', (_what, state, responses, expected) => {
    const { leader, replicas, error } = planIn(offline(state), responses)
    const losses = replicas.map(({ lostRecords }) => lostRecords ?? '?')
    expect(error?.detail ?? `${leader} loses ${losses.join()}`).toMatch(expected)
    expect(leader === null).toBe(error !== null)
  })

  it('a report of an earlier broker epoch or leader epoch -> does not count', () => {
    const before = offline()
    const election = electionIn(before, { 1: EMPTY, 2: SHORT, 3: LONG })
    const restarted = withFencing(registered(withFencing(before, 3, { fenced: true }), 3, { run: 2 }), 3, {
      fenced: false,
    })
    expect(planUncleanElection(restarted, election).replicas[2]).toMatchObject({ state: 'silent' })
    const target = { ...election.target, partition: { ...partition(before), leaderEpoch: 3 } }
    expect(planUncleanElection(before, { ...election, target }).leader).toBeNull()
  })

  it('no plan was shown -> a named replica is refused while another live one has, or may have, more', () => {
    const image = offline()
    const elect = (responses: Responses) =>
      electWithoutPlan(contextOf(image), electionIn(image, responses, 1))
    expect(elect({ 1: SHORT, 2: LONG, 3: EMPTY })).toMatchObject({
      error: { detail: expect.stringContaining('broker 1 lacks the last 20 records of broker 2') },
    })
    expect(elect({ 1: SHORT, 2: SHORT })).toHaveProperty('error')
    expect(elect({ 1: LONG, 2: LONG, 3: EMPTY })).toMatchObject({ record: { leader: 1 } })
  })

  it('10,000 offline partitions -> pages that name each once', () => {
    const partitions = Array.from({ length: 2_500 }, () => ({ replicas: [1], isr: [] }))
    const image = ['d', 'b', 'a', 'c'].reduce(
      (all, id) => withTopic(all, partitions, id128(id)),
      clusterOf([1]),
    )
    const seen = new Set<PartitionImage>()
    let after: { topic: string; partition: number } | null = null
    for (let pages = 0; pages < 10; pages++) {
      const selected: Iterable<TopicAndPartitionImage> = selectPartitions(image, {
        topic: null,
        partitions: null,
        after,
      })
      const [page] = electionPages(selected, () => 1)
      for (const target of page!) seen.add(target.partition)
      after = { topic: page!.at(-1)!.topic.name, partition: page!.at(-1)!.partition.partition }
    }
    expect(seen.size).toBe(10_000)
  })
})

describe('the records that a replica loses', () => {
  it('any two histories -> exactly those after their common part', () => {
    // Each epoch has one leader, which continues a prefix of some earlier log.
    const steps = fc.array(fc.tuple(fc.nat(), fc.nat(8), fc.nat(4)), { minLength: 1, maxLength: 8 })
    const reportOf = (log: readonly number[]) =>
      logOf([...new Set(log)].map((epoch) => `${epoch}:${log.lastIndexOf(epoch) + 1}`).join(' '))
    fc.assert(
      fc.property(steps, fc.nat(), fc.nat(), fc.nat(12), (history, first, second, length) => {
        const logs: number[][] = [[]]
        for (const [epoch, [parent, kept, added]] of history.entries())
          logs.push([...logs[parent % logs.length]!.slice(0, kept), ...Array<number>(added).fill(epoch)])
        const replica = logs[first % logs.length]!
        const leader = logs[second % logs.length]!.slice(0, length)
        const missing = replica.filter((epoch, offset) => leader[offset] !== epoch).length
        expect(recordsLost(reportOf(replica), reportOf(leader), {})).toBe(missing)
      }),
      { seed: 1, numRuns: 300 },
    )
  })

  it('what retention has deleted, or the object store has -> is no loss', () => {
    const later = logOf('3:50', { logStartOffset: 40 })
    expect(recordsLost(LONG, later, {})).toBe(0)
    expect(recordsLost(logOf('4:30'), later, {})).toBe(30)
    expect(recordsLost(LONG, EMPTY, { remoteLog: { range: { endOffset: 25 } } as RemoteLog })).toBe(5)
  })
})

describe('a plan that is carried out', () => {
  const shown = planIn(offline({ down: [3] }), { 1: SHORT, 2: LONG }, 1)

  it.each<[string, State, Responses, string]>([
    ['as shown', { down: [3] }, { 1: SHORT, 2: LONG }, 'elected'],
    ['the longer replica has stopped', { down: [2, 3] }, { 1: SHORT }, 'elected'],
    ['a replica has returned with less', {}, { 1: SHORT, 2: LONG, 3: EMPTY }, 'elected'],
    [
      'a replica has returned with more',
      {},
      { 1: SHORT, 2: LONG, 3: LONG },
      'broker 3 has reported 20 records',
    ],
    ['a replica is starting', { down: [3] }, { 1: SHORT, 2: LONG, 3: 'starting' }, 'broker 3 has returned'],
    ['the leader has lost its disk', { down: [3] }, { 1: EMPTY, 2: LONG }, 'the log of broker 1 has changed'],
    ['the leader is silent', { down: [3] }, { 2: LONG }, 'the log of broker 1 has changed'],
    ['the leader is down', { down: [1, 3] }, { 2: LONG }, 'broker 1 is not alive'],
  ])('%s', (_what, state, responses, expected) => {
    const image = offline(state)
    const { records, response } = decidePlannedElections(
      contextOf(image),
      [shown],
      surveyOf(image, responses),
    )
    expect(response.partitions[0]!.error?.detail ?? 'elected').toContain(expected)
    expect(records).toHaveLength(expected === 'elected' ? 1 : 0)
  })

  it('the partition has had a leader since, or is named twice -> refused', () => {
    const image = offline({ down: [3] })
    const decide = (plans: readonly (typeof shown)[]) =>
      decidePlannedElections(contextOf(image), plans, surveyOf(image, { 1: SHORT, 2: LONG }))
    expect(decide([{ ...shown, leaderEpoch: 0 }]).records).toEqual([])
    expect(() => decide([shown, shown])).toThrow('twice')
  })
})

describe('an election that the controller starts', () => {
  const automatic = { isAutomatic: true }
  const allCut = { elr: [1, 2], droppedTails: [cut(1, 10), cut(2, 9)] }
  const inElr = { 1: SHORT, 2: logOf('0:9') }
  const late = RUNNING_REPLICA_WAIT_MS

  it.each<[string, State, Responses, number, string]>([
    ['the topic does not allow it', {}, { 1: EMPTY, 2: SHORT, 3: LONG }, late, 'waits'],
    ['all have reported', automatic, { 1: EMPTY, 2: SHORT, 3: LONG }, 0, 'unclean-election 3'],
    ['the first to return', { ...automatic, down: [2, 3] }, { 1: SHORT }, 9_999, 'waits'],
    ['the others stay down', { ...automatic, down: [2, 3] }, { 1: SHORT }, 10_000, 'unclean-election 1'],
    ['another is starting', { ...automatic, down: [2, 3] }, { 1: SHORT, 2: 'starting' }, late - 1, 'waits'],
    ['another is silent', automatic, { 1: SHORT, 2: EMPTY }, late - 1, 'waits'],
    ['another stays silent', automatic, { 1: SHORT, 2: EMPTY }, late, 'unclean-election 1'],
    [
      'only an empty log, and the last known ELR is down',
      { ...automatic, down: [1] },
      { 2: EMPTY, 3: EMPTY },
      late,
      'waits',
    ],
    ['all logs are empty', automatic, { 1: EMPTY, 2: EMPTY, 3: EMPTY }, 0, 'unclean-election 1'],
    ['no log opens', { ...automatic, down: [2, 3] }, { 1: 'unreadable' }, late, 'waits'],
    ['all of the ELR were cut', allCut, { ...inElr, 3: EMPTY }, 0, 'longest-log 1'],
    ['another replica continues them', allCut, { ...inElr, 3: LONG }, 0, 'longest-log 3'],
    ['another replica diverges', allCut, { ...inElr, 3: logOf('0:8 1:30') }, 0, 'longest-log 1'],
    ['another replica is down', { ...allCut, down: [3] }, inElr, 0, 'waits'],
    ['it stays down', { ...allCut, down: [3] }, inElr, 10_000, 'longest-log 1'],
    [
      'an observer has an uncommitted tail',
      { ...allCut, observers: [3] },
      { ...inElr, 3: LONG },
      0,
      'longest-log 1',
    ],
    [
      'an observer has committed records',
      { ...allCut, observers: [3] },
      { ...inElr, 3: { ...LONG, highWatermark: 11 } },
      0,
      'longest-log 3',
    ],
  ])('REP-30: %s', (_what, state, responses, waitedMs, expected) => {
    const image = offline(state)
    const wait = { survey: surveyOf(image, responses), waitedMs, downWaitMs: 10_000 }
    const records = [...recoverablePartitions(image)].flatMap(
      (target) => recoverPartition(contextOf(image), target, wait) ?? [],
    )
    expect(records.map(({ cause, leader }) => `${cause.kind} ${leader}`)[0] ?? 'waits').toBe(expected)
    expect(violations(apply(image, records)), show(partition(image))).toEqual([])
  })
})

describe('the reassignment of an offline partition', () => {
  it('only an added replica is intact -> cannot be cancelled', () => {
    const reassignment = { original: [1], target: [2, 3] }
    const image = offline({ elr: [1, 2], droppedTails: [cut(1, 10)], down: [2], reassignment })
    const cancel = { topic: `name-of-${TOPIC}`, partition: 0, replicas: null }
    const { response } = decideReassign(contextOf(image), [cancel])
    expect(response.partitions[0]!.error?.detail).toContain('none of them surely has all records')
  })
})

describe('logs that differ only in their start', () => {
  const trimmed = logOf('0:30', { logStartOffset: 10 })

  it('REP-44: a replica has missed a deletion -> the other leads, and the plan names the first records', () => {
    const plan = planIn(offline(), { 1: LONG, 2: trimmed, 3: trimmed })
    expect([plan.leader, plan.replicas.map(({ lostAtStart }) => lostAtStart)]).toEqual([
      2,
      [{ startOffset: 0, endOffset: 10 }, undefined, undefined],
    ])
  })

  it('the replica with the first records returns after the plan was made -> nothing is elected', () => {
    const shown = planIn(offline({ down: [1] }), { 2: trimmed, 3: trimmed })
    const image = offline()
    const survey = surveyOf(image, { 1: LONG, 2: trimmed, 3: trimmed })
    const { records, response } = decidePlannedElections(contextOf(image), [shown], survey)
    expect(records).toEqual([])
    expect(JSON.stringify(response.partitions[0]!.error)).toContain('records before the start')
  })
})
