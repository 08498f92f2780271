// The commands that the overview's cards suggest.
import { execFileSync } from 'node:child_process'
import { describe, expect, it } from 'vitest'
import { type ClusterState, callsForDrain, clusterAlerts } from '../../console/overview/alerts.ts'
import type { BrokerStats, TopicHealth } from '../../src/client/admin/cluster-summary-admin.ts'
import { VltavaError } from '../../src/model/errors.ts'

type Broker = ClusterState['brokers'][number]

function broker(brokerId: number, stats: Partial<BrokerStats> = {}): Broker {
  const answer = { isRoomScarce: false, offlineLogs: 0, diskFreeBytes: 1, ...stats } as BrokerStats
  const view = { fenced: false, isController: true, rack: null, cordoned: false }
  return { ...view, brokerId, url: `ws://b${brokerId}:7101`, answer, error: null }
}

const silent = (id: number): Broker => ({
  ...broker(id),
  answer: null,
  error: new VltavaError('CONNECTION_FAILED'),
})
const down = (id: number): Broker => ({ ...silent(id), fenced: true })
const offline = { name: 'orders', offline: 1, worstPartition: 4, condition: 'offline' } as TopicHealth
const voter = {
  nodeId: 7,
  directoryId: 'd',
  url: null,
  isVoter: true,
  endOffset: 0,
  silentMs: null,
  isCaughtUp: false,
}
const HEALTHY: ClusterState = { hasController: true, brokers: [broker(1)], topics: [], stalledGroups: [] }

const commands = (state: Partial<ClusterState>): (string | null)[] =>
  clusterAlerts({ ...HEALTHY, ...state }).map(({ command }) => command)

describe('suggested commands', () => {
  const scarce = broker(2, { isRoomScarce: true })
  const damaged = broker(2, { offlineLogs: 1 })
  const drain = 'broker drain 2 --dry-run'

  it.each<[string, Partial<ClusterState>, (string | null)[]]>([
    ['down, cannot be drained', { brokers: [broker(1), down(2)] }, ['broker list']],
    ['down, can be drained', { brokers: [broker(1), down(2)], drainable: [2] }, [drain]],
    ['down, only another can be drained', { brokers: [broker(1), down(2)], drainable: [3] }, ['broker list']],
    ['low disk, cannot be drained', { brokers: [broker(1), scarce] }, ['topic list']],
    ['low disk, can be drained', { brokers: [broker(1), scarce], drainable: [2] }, [drain]],
    ['damaged, cannot be drained', { brokers: [broker(1), damaged] }, [null]],
    ['damaged, can be drained', { brokers: [broker(1), damaged], drainable: [2] }, [drain]],
    ['offline partition', { topics: [offline] }, ['explain orders/4']],
    [
      'offline partition, no access to the metadata log',
      { topics: [offline], mayExplain: false },
      ['topic describe orders'],
    ],
    ['silent voter', { quorum: [voter] }, ['quorum describe']],
    [
      'no quorum',
      {
        hasController: false,
        brokers: [broker(1), down(2)],
        drainable: [2],
        quorum: [voter],
        topics: [offline],
      },
      ['broker list', 'broker list'],
    ],
    ['a group named like an option', { stalledGroups: ['--help'] }, ['group list']],
    ['a group with a line break', { stalledGroups: ['a\nb'] }, ['group list']],
  ])('%s', (_, state, expected) => {
    expect(commands(state)).toEqual(expected.map((one) => one && `vltava ${one} --bootstrap ws://b1:7101`))
  })

  it('a drain is planned only for the brokers whose card could suggest it', () => {
    expect([broker(1), silent(1), down(1), scarce, damaged].map(callsForDrain)).toEqual([
      false,
      false,
      true,
      true,
      true,
    ])
  })

  it.each<[string, Partial<ClusterState>, string]>([
    ['the first broker is down', { brokers: [down(1), broker(2)] }, 'ws://b2:7101'],
    ['none responds to the page', { brokers: [down(1), silent(2), silent(3)] }, 'ws://b2:7101,ws://b3:7101'],
    ['the page uses TLS', { brokers: [down(1), broker(2)], isTls: true }, 'wss://b2:7101'],
    [
      'IPv6 and a path',
      { brokers: [down(1), { ...broker(2), url: 'ws://[::1]:1/$a b' }] },
      'ws://[::1]:1/$a b',
    ],
  ])('bootstrap: %s -> one word that names live brokers', (_, state, url) => {
    const words = execFileSync('sh', ['-c', `printf '%s|' ${commands(state)[0]}`]).toString()
    expect(words).toBe(`vltava|broker|list|--bootstrap|${url}|`)
  })

  it('a broker on another machine is down -> no advice about a local cluster', () => {
    const advice = (url: string): string =>
      clusterAlerts({ ...HEALTHY, brokers: [{ ...down(1), url }] })[0]!.advice
    expect(advice('ws://b1:7101')).not.toContain('cluster up')
    expect(advice('ws://127.0.0.1:7101')).toContain('cluster up')
  })
})
