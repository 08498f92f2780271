import { describe, expect, it } from 'vitest'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import { decideHandOvers } from '../../../../src/core/metadata/decisions/decide-hand-over.ts'
import type { NodeId } from '../../../../src/model/ids.ts'
import {
  clusterOf,
  contextOf,
  decided,
  partition,
  show,
  TOPIC,
  violations,
  withFencing,
  withTopic,
} from '../cluster-fixture.ts'
import {
  allSaid,
  FULL,
  misses,
  PAUSED,
  PUNCTUAL,
  type Said,
  SLOW,
  STALLED,
  saying,
  WELL,
} from './conditions-fixture.ts'

const minIsr2 = (isr?: readonly NodeId[], replicas: readonly NodeId[] = [1, 2, 3]): ClusterImage =>
  withTopic(clusterOf([1, 2, 3, 4, 5]), [{ replicas, ...(isr === undefined ? {} : { isr }) }], TOPIC, {
    'min.insync.replicas': '2',
  })

function outcome(image: ClusterImage, said: Said): string {
  const next = decided(image, decideHandOvers(contextOf(image), saying(said)))
  expect(violations(next)).toEqual([])
  return show(partition(next))
}

const UNCHANGED = 'leader 1 isr 1,2,3 epochs 0/0'
const MOVED = 'leader 2 isr 2,3 epochs 1/1'

describe('broker 1 leads, three replicas, min.insync.replicas 2', () => {
  it.each<[string, Said, string]>([
    ['all are well', { 1: WELL, 2: WELL, 3: WELL }, UNCHANGED],
    [
      'no link to either follower -> one of them leads the other',
      { 1: misses(2, 3), 2: misses(1), 3: misses(1) },
      'leader 2 isr 2,3 epochs 1/1',
    ],
    [
      'no link to one of them -> it leaves the ISR by itself',
      { 1: misses(2), 2: misses(1), 3: WELL },
      UNCHANGED,
    ],
    ['only the leader says so: the others may stand still', { 1: misses(2, 3), 2: WELL, 3: WELL }, UNCHANGED],
    [
      'only the followers say so, of a leader without vitals',
      { 1: WELL, 2: misses(1), 3: misses(1) },
      UNCHANGED,
    ],
    [
      'only the followers say so, and the leader has stood still',
      { 1: PAUSED, 2: misses(1), 3: misses(1) },
      UNCHANGED,
    ],
    ['both followers miss a leader that is punctual', { 1: PUNCTUAL, 2: misses(1), 3: misses(1) }, MOVED],
    ['one follower misses a leader that is punctual', { 1: PUNCTUAL, 2: misses(1), 3: WELL }, UNCHANGED],
    ['the followers miss each other too', { 1: PUNCTUAL, 2: misses(1, 3), 3: misses(1) }, UNCHANGED],
    ['a stalled disk', { 1: STALLED, 2: WELL, 3: WELL }, MOVED],
    ['a slow disk', { 1: SLOW, 2: WELL, 3: WELL }, MOVED],
    [
      'a stalled disk, and a slow follower -> the quick one leads it',
      { 1: STALLED, 2: SLOW, 3: WELL },
      'leader 3 isr 2,3 epochs 1/1',
    ],
    ['a slow disk, and a slow follower', { 1: SLOW, 2: SLOW, 3: WELL }, UNCHANGED],
    ['a stalled disk, and another one', { 1: STALLED, 2: STALLED, 3: WELL }, UNCHANGED],
    [
      'no link at all among the three -> no other leader could do better',
      { 1: misses(2, 3), 2: misses(1, 3), 3: misses(1, 2) },
      UNCHANGED,
    ],
    [
      'one of the followers doubts the other one -> neither could',
      { 1: misses(2, 3), 2: misses(1), 3: misses(1, 2) },
      UNCHANGED,
    ],
    [
      'a replica was not heard yet by this controller -> it waits',
      { 1: misses(2, 3), 2: misses(1) },
      UNCHANGED,
    ],
    ['a full disk', { 1: FULL, 2: WELL, 3: WELL }, 'leader 2 isr 2,3 epochs 1/1'],
    ['a full disk, and another one', { 1: FULL, 2: FULL, 3: WELL }, UNCHANGED],
    ['full disks only', { 1: FULL, 2: FULL, 3: FULL }, UNCHANGED],
    ['a follower is full -> it leaves the ISR by itself', { 1: WELL, 2: FULL, 3: WELL }, UNCHANGED],
    ['a full disk, and a follower out of reach', { 1: FULL, 2: misses(3), 3: misses(2) }, UNCHANGED],
  ])('%s', (_, said, expected) => {
    expect(outcome(minIsr2(), said)).toBe(expected)
  })

  it('the only follower in sync is out of its reach, and reaches the third replica -> leads; the old leader stays eligible', () => {
    const said = { 1: misses(2, 3), 2: misses(1), 3: misses(1) }
    expect(outcome(minIsr2([1, 2]), said)).toBe('leader 2 isr 2 elr 1 epochs 1/1')
  })

  it('a slow leader with one follower in sync -> it hands over, and stays in the ISR that needs it', () => {
    expect(outcome(minIsr2([1, 2]), { 1: SLOW, 2: WELL, 3: WELL })).toBe('leader 2 isr 1,2 epochs 1/1')
  })

  it('two replicas, and a third broker confirms that the port is closed -> the old leader follows', () => {
    const image = minIsr2([1, 2], [1, 2])
    const said = { 1: PUNCTUAL, 2: misses(1), 3: WELL }
    expect([outcome(image, said), saying(said).needsMoreWitnesses]).toEqual([
      'leader 1 isr 1,2 epochs 0/0',
      true,
    ])
    expect(outcome(image, { ...said, 3: misses(1) })).toBe('leader 2 isr 1,2 epochs 1/1')
  })

  it('the leader has sent only one heartbeat since the followers missed it -> their reports may be outdated', () => {
    const health = saying({ 1: PUNCTUAL, 2: misses(1), 3: misses(1) }, 2)
    expect(decideHandOvers(contextOf(minIsr2()), health).records).toEqual([])
  })

  it('the successor stops or is fenced -> the next one leads', () => {
    const image = withFencing(minIsr2([1, 3, 4], [1, 2, 3, 4]), 2, { fenced: true })
    const said = { 1: FULL, 3: WELL, 4: WELL }
    expect(outcome(image, said)).toBe('leader 3 isr 3,4 epochs 1/1')
  })
})

describe('min.insync.replicas 3, the leader has lost links, and another replica reaches all', () => {
  const minIsr3 = (replicas: readonly NodeId[], isr = replicas): ClusterImage =>
    withTopic(clusterOf([1, 2, 3, 4]), [{ replicas, isr }], TOPIC, { 'min.insync.replicas': '3' })

  it.each<[string, ClusterImage, Said, string]>([
    [
      'three replicas',
      minIsr3([1, 2, 3]),
      { 1: misses(2), 2: misses(1), 3: WELL },
      'leader 3 isr 1,2,3 epochs 1/1',
    ],
    [
      'four replicas',
      minIsr3([1, 2, 3, 4]),
      { 1: misses(2, 3), 2: misses(1), 3: misses(1), 4: WELL },
      'leader 4 isr 1,2,3,4 epochs 1/1',
    ],
    [
      'one is not in sync yet',
      minIsr3([1, 2, 3], [1, 3]),
      { 1: misses(2), 2: misses(1), 3: WELL },
      'leader 3 isr 1,3 epochs 1/1',
    ],
  ])('%s -> that one leads, and the old leader stays in the ISR', (_, image, said, expected) => {
    expect(outcome(image, said)).toBe(expected)
  })
})

it('min.insync.replicas 1 -> a leader without links goes on alone, one without room hands over', () => {
  const image = withTopic(clusterOf([1, 2]), [{ replicas: [1, 2] }], TOPIC, { 'min.insync.replicas': '1' })
  expect(outcome(image, { 1: misses(2), 2: misses(1) })).toBe('leader 1 isr 1,2 epochs 0/0')
  expect(outcome(image, { 1: FULL, 2: WELL })).toBe('leader 2 isr 2 epochs 1/1')
})

it.each(['2', '3'])(
  'min %s, whatever is known of links and disks -> after one move each leader stays',
  (min) => {
    const configs = { 'min.insync.replicas': min }
    const image = withTopic(clusterOf([1, 2, 3]), [{ replicas: [1, 2, 3] }], TOPIC, configs)
    for (const said of allSaid()) {
      const conditions = saying(said)
      const once = decided(image, decideHandOvers(contextOf(image), conditions))
      expect(decideHandOvers(contextOf(once), conditions).records).toEqual([])
    }
  },
)

it('many partitions of a topic that cannot go on -> its settings are worked out once', () => {
  const image = withTopic(clusterOf([1, 2]), Array(5).fill({ replicas: [1, 2] }))
  const topic = image.topics.get(TOPIC)!
  let reads = 0
  const configs = new Map([['min.insync.replicas', '2']])
  configs.get = (name) => {
    if (name === 'min.insync.replicas') reads++
    return Map.prototype.get.call(configs, name) as string | undefined
  }
  const counting = { ...image, topics: new Map([[TOPIC, { ...topic, configs }]]) }
  expect(decideHandOvers(contextOf(counting), saying({ 1: FULL, 2: WELL })).records).toEqual([])
  expect(reads).toBe(1)
})

it.each<[Said, string]>([
  [
    { 1: misses(2, 3), 2: misses(1), 3: misses(1) },
    'broker 1 has lost its links to 2, 3, and broker 2 reaches 3',
  ],
  [{ 1: PUNCTUAL, 2: misses(1), 3: misses(1) }, 'broker 1 runs, but takes no connections from brokers 2, 3'],
  [{ 1: SLOW, 2: WELL, 3: WELL }, 'the disk of broker 1 is slow: an fsync takes 3 s'],
])('the cause tells what is wrong with the leader: %#', (said, detail) => {
  const [record] = decideHandOvers(contextOf(minIsr2()), saying(said)).records
  expect(record).toMatchObject({ cause: { kind: 'leader-handed-over', detail } })
})
