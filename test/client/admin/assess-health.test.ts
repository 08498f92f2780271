import { describe, expect, it } from 'vitest'
import type { BrokerStats } from '../../../src/client/admin/cluster-summary-admin.ts'
import { assessHealth } from '../../../src/client/admin/health/assess-health.ts'
import type { TopicCounts } from '../../../src/client/admin/health/conditions.ts'
import type { BrokerContact, ObservedCluster } from '../../../src/client/admin/health/observation.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import type { ProblemSeverity } from '../../../src/model/problems.ts'

const STATS = {
  software: 'vltava/1',
  isDiskFull: false,
  isRoomScarce: false,
  offlineLogs: 0,
  leaders: 1,
} as BrokerStats
const UP = { kind: 'serving', hasController: true, stats: STATS } as const
const QUORUM = { leaderId: 1, voters: [1, 2, 9], silentVoters: [], olderNodes: [] }
const GROUPS = { total: 1, stalled: [], blocked: [], fallingBehind: [], gap: null }
const TOPIC: TopicCounts = {
  ...{ name: 't', partitions: 3, condition: 'healthy', worstPartition: 0 },
  ...{ offline: 0, belowMinimum: 0, underReplicated: 0, atMinimum: 0 },
}

type Change = Partial<ObservedCluster>
const second = (contact: BrokerContact, fenced = false): Pick<ObservedCluster, 'brokers'> => ({
  brokers: [
    { brokerId: 1, url: 'ws://a:1', fenced: false, contact: UP },
    { brokerId: 2, url: 'ws://b:1', fenced, contact },
  ],
})
const stats = (change: Partial<BrokerStats>): Change => second({ ...UP, stats: { ...STATS, ...change } })
const topic = (change: Partial<TopicCounts>, hidesTopics = false): Pick<ObservedCluster, 'topics'> => ({
  topics: { topics: [{ ...TOPIC, ...change }], hidesTopics },
})
const HEALTHY: ObservedCluster = {
  clusterId: 'c',
  quorum: QUORUM,
  groups: GROUPS,
  ...second(UP),
  ...topic({}),
}
const reported = (code: string, severity: ProblemSeverity): Change =>
  second({ ...UP, problems: [{ code, severity, message: 'm', advice: 'a', command: null }] })
const SILENT = { kind: 'silent', reason: 'refused' } as const

describe('assessHealth', () => {
  it.each([
    ['abc', 3, []],
    ['aaa', 3, []],
    ['aa-', 3, []],
    ['aabbc', 5, []],
    ['aabc', 3, ['warning Rack a has 2 of the 3 voters (1, 2)']],
    ['abbc', 4, ['warning Rack b has 2 of the 4 voters (2, 3)']],
    ['aba', 3, ['notice Rack a has 2 of the 3 voters (1, 3)']],
  ])('brokers in the racks %s, of which the first %i vote -> %j', (racks, voterCount, expected) => {
    const brokers = racks
      .split('')
      .map((rack, i) => ({ ...HEALTHY.brokers[0]!, brokerId: i + 1, rack: rack === '-' ? null : rack }))
    const voters = brokers.slice(0, voterCount).map(({ brokerId }) => brokerId)
    const { problems, notices } = assessHealth({ ...HEALTHY, brokers, quorum: { ...QUORUM, voters } }, true)
    expect(
      [...problems, ...notices].map(({ severity, message }) => `${severity} ${message.split(', so')[0]}`),
    ).toEqual(expected)
  })

  it.each([
    ['all brokers run it', {}, [], 'notice Finalize before'],
    ['one broker is upgraded', stats({ software: 'vltava/2' }), [], 'warning Finalize before'],
    ['a node is behind', {}, [4], 'warning Start these nodes with 0.6.0: 4. Then finalize before'],
  ])(
    '0.6.0 was never finalized, and %s -> the advice is to finalize, not to go on',
    (_, changes, olderNodes, expected) => {
      const quorum = { ...QUORUM, isFinalized: false, awaitsMigration: true, olderNodes }
      const { problems, notices } = assessHealth({ ...HEALTHY, ...changes, quorum }, false)
      expect([...problems, ...notices].map(({ severity, advice }) => `${severity} ${advice}`)).toEqual([
        expect.stringContaining(expected),
      ])
    },
  )

  it('an old controller is not finalized, and one broker is upgraded -> no advice to finalize', () => {
    const quorum = { ...QUORUM, isFinalized: false }
    const { problems, notices } = assessHealth(
      { ...HEALTHY, ...stats({ software: 'vltava/2' }), quorum },
      false,
    )
    expect([...problems, ...notices].map(({ code }) => code)).toEqual(['mixed-versions'])
  })

  it.each([
    [{ isFinalized: false }, ['vltava cluster finalize']],
    [{ isFinalized: false, olderNodes: [2] }, []],
    [{ isFinalized: true }, []],
  ])('an upgrade with %j -> notices that name %j', (change, commands) => {
    const { notices } = assessHealth({ ...HEALTHY, quorum: { ...QUORUM, ...change } }, true)
    expect(notices.map(({ command }) => command)).toEqual(commands)
  })

  it('offline partitions with two causes -> a remedy for each, and no election of those that wait for a broker', () => {
    const offline = [
      { topic: 't', partition: 0, cause: { kind: 'complete-down', down: [2] } },
      { topic: 't', partition: 1, cause: { kind: 'none-complete', down: [] } },
    ] as const
    const { problems } = assessHealth(
      { ...HEALTHY, topics: { ...topic({ offline: 2 }).topics!, offline } },
      false,
    )
    expect(problems).toMatchObject([
      { advice: expect.stringContaining('Start broker 2'), command: 'vltava explain t/0' },
      { command: 'vltava partition elect t --partition 1 --unclean' },
    ])
  })

  it.each<[string, Change, string]>([
    ['nothing', {}, 'healthy'],
    [
      'a fenced voter',
      { ...second(SILENT, true), quorum: { ...QUORUM, silentVoters: [2] } },
      'degraded broker-down',
    ],
    ['a silent broker that is not fenced yet', second(SILENT), 'degraded broker-unreachable'],
    ['a restarted broker that is not fenced yet', second({ kind: 'starting' }), 'degraded broker-not-ready'],
    ['a fenced broker that responds', second(UP, true), 'degraded broker-not-ready'],
    ['a stopping broker', stats({ isStopping: true }), 'degraded broker-not-ready'],
    ['a broker without a controller', second({ ...UP, hasController: false }), 'degraded broker-cut-off'],
    ['a silent controller', { quorum: { ...QUORUM, silentVoters: [9] } }, 'degraded voter-silent'],
    ['no quorum', { quorum: 'no leader', topics: null }, 'unavailable no-controller'],
    ['no current metadata', { topics: null }, 'unknown partitions-unchecked'],
    ['an offline partition', topic({ offline: 1 }), 'unavailable partitions-offline'],
    [
      'too few replicas',
      topic({ belowMinimum: 1, underReplicated: 1 }),
      'unavailable partitions-below-minimum partitions-under-replicated',
    ],
    ['hidden topics', topic({}, true), 'unknown not-authorized'],
    [
      'hidden topics and a fault',
      topic({ underReplicated: 1 }, true),
      'degraded partitions-under-replicated not-authorized',
    ],
    ['a hidden quorum', { quorum: 'denied' }, 'unknown not-authorized'],
    ['a full leader', stats({ isDiskFull: true, isRoomScarce: true }), 'unavailable disk-full'],
    ['a full follower', stats({ isDiskFull: true, leaders: 0 }), 'degraded disk-full'],
    ['a damaged log', stats({ offlineLogs: 1 }), 'degraded logs-offline'],
    ['a broker whose report fails', second({ ...UP, problems: 'no response' }), 'unknown problems-unchecked'],
    ["a later release's problem", reported('new-code', 'degraded'), 'degraded new-code'],
    ['a notice', reported('dead-letters-pending', 'notice'), 'healthy'],
    [
      'unreadable records, as 0.6.0 reports them',
      reported('logs-damaged', 'warning'),
      'degraded logs-damaged',
    ],
    ['lost history, as 0.6.0 reports it', reported('history-lost', 'warning'), 'degraded history-lost'],
    ['a filling disk', stats({ isRoomScarce: true }), 'healthy disk-low'],
    ['two versions', stats({ software: 'vltava/2' }), 'healthy mixed-versions'],
    ['an older controller', { quorum: { ...QUORUM, olderNodes: [9] } }, 'healthy mixed-versions'],
    ['a stalled group', { groups: { ...GROUPS, stalled: ['g'] } }, 'healthy groups-stalled'],
    ['a slow group', { groups: { ...GROUPS, fallingBehind: ['g'] } }, 'healthy groups-falling-behind'],
    ['hidden groups', { groups: { ...GROUPS, gap: 'hidden' } }, 'healthy groups-unchecked'],
  ])('%s -> its status and problems, and with strict no warning passes', (_, change, expected) => {
    const { status, problems } = assessHealth({ ...HEALTHY, ...change }, false)
    expect([status, ...problems.map(({ code }) => code)].join(' ')).toBe(expected)
    const strict = assessHealth({ ...HEALTHY, ...change }, true).status
    expect(strict).toBe(expected.startsWith('healthy ') ? 'degraded' : status)
  })

  it.each([true, false])(
    'a broker of an incompatible version, fenced: %s -> the refusal, and not down',
    (fenced) => {
      const contact = { kind: 'silent', reason: 'The refusal.', isIncompatible: true } as const
      const { problems, brokers } = assessHealth({ ...HEALTHY, ...second(contact, fenced) }, false)
      expect(problems).toMatchObject([{ message: 'Broker 2 runs an incompatible version: The refusal.' }])
      expect(brokers[1]!.state).toBe('unreachable')
    },
  )

  it('the bootstrap broker is of an incompatible version -> the refusal, and advice to upgrade', () => {
    const { problems } = assessHealth(
      { error: new VltavaError('UNSUPPORTED_VERSION', 'The refusal.') },
      false,
    )
    expect(problems).toMatchObject([
      {
        code: 'refused',
        message: expect.stringContaining('The refusal.'),
        advice: expect.stringMatching(/^Upgrade/),
      },
    ])
  })

  it.each([
    ['BOOTSTRAP_UNREACHABLE', 'unknown', 'unreachable'],
    ['SASL_AUTHENTICATION_FAILED', 'unknown', 'refused'],
    ['BROKER_FENCED', 'unavailable', 'broker-not-ready'],
  ] as const)('no metadata because of %s -> %s', (error, status, code) => {
    const health = assessHealth({ error: new VltavaError(error) }, false)
    expect(health).toMatchObject({ status, problems: [{ code }], partitions: null, quorum: null })
  })

  it.each<[string, Change, boolean]>([
    ['every partition has an intact leader', {}, true],
    ['a partition is offline', topic({ offline: 1 }), false],
    ['ACLs hide topics', topic({}, true), false],
    ['no controller is active', { quorum: 'no leader', topics: null }, false],
    ['another broker has just died', second(SILENT), false],
    ['another broker has lost a log', stats({ offlineLogs: 1 }), false],
    ['another broker has corrupt records', reported('logs-damaged', 'degraded'), false],
    ['another broker did not report', second({ ...UP, problems: 'no response' }), false],
  ])(
    'a broker is down, and %s -> giving it up is advised only if it holds no last copy',
    (_, change, isSafe) => {
      const cluster = { ...HEALTHY, ...change }
      const brokers = [...cluster.brokers, { brokerId: 3, url: 'ws://c:1', fenced: true, contact: SILENT }]
      const { problems } = assessHealth({ ...cluster, brokers }, false)
      const { advice } = problems.find(({ code }) => code === 'broker-down')!
      expect(advice).toContain(isSafe ? 'replace or decommission it' : 'do not erase its disk')
    },
  )

  it("a group's name with shell syntax -> stays one word of the suggested command", () => {
    const { problems } = assessHealth({ ...HEALTHY, groups: { ...GROUPS, stalled: ['a; b'] } }, false)
    expect(problems[0]!.command).toBe("vltava group describe 'a; b'")
  })
})
