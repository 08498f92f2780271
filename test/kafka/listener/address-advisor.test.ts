import { describe, expect, it } from 'vitest'
import {
  AddressAdvisor,
  BOOTSTRAP_LOOP_REQUESTS,
  BOOTSTRAP_LOOP_WINDOW_MS,
  isArrival,
  REPEAT_WARNING_MS,
} from '../../../src/kafka/listener/address-advisor.ts'
import { KAFKA_OBSERVED_CLIENTS_MAX } from '../../../src/model/limits.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'

/** `list` requests all topics, `topic` one that this broker leads, and a number lets that many milliseconds pass. */
type Step = 'list' | 'topic' | 'arrive' | 'stop' | number

const LOCAL = { host: '172.17.0.2', port: 9092 }
const REMOTE = '10.0.0.7'
const GATEWAY = '172.17.0.1'
const times = (count: number, ...steps: Step[]): Step[] => Array.from({ length: count }, () => steps).flat()
const LOOP = times(BOOTSTRAP_LOOP_REQUESTS, 'topic')

function setUp() {
  const [clock, log] = [new ManualClock(), new RecordingLog()]
  const advisor = new AddressAdvisor(1, { clock, log })
  const play = (ip: string, hosts: readonly string[], steps: readonly Step[]): readonly unknown[] => {
    const client = { ip, local: LOCAL, listenerName: null }
    const brokers = hosts.map((host, i) => ({ nodeId: i + 1, host, port: 9092 }))
    for (const step of steps) {
      if (typeof step === 'number') clock.advance(step)
      else if (step === 'arrive') advisor.onArrival(client)
      else if (step === 'stop') advisor.stop()
      else advisor.onAddressesGiven(client, { brokers, leadsRequestedTopic: step === 'topic' })
    }
    return log.events.map(({ fields }) => fields['address'])
  }
  return { play, log }
}

describe('warnings about advertised addresses', () => {
  it.each<[string, string, string[], Step[], string[]]>([
    ['loopback for a remote client', REMOTE, ['localhost'], ['list'], ['localhost:9092']],
    ['loopback for a client that arrives all the same', REMOTE, ['localhost'], ['arrive', 'topic'], []],
    ['loopback of another broker only', REMOTE, ['a', '127.0.0.1'], ['arrive', 'list'], ['127.0.0.1:9092']],
    ['loopback for a client on this machine', LOCAL.host, ['localhost'], ['topic'], []],
    ['published ports, and the client only lists', GATEWAY, ['localhost', 'localhost'], ['list'], []],
    ['published ports that work', GATEWAY, ['localhost'], ['topic', 9_000, 'arrive'], []],
    ['published ports that do not', GATEWAY, ['localhost'], ['topic'], ['localhost:9092']],
    ['a loop', REMOTE, ['a'], LOOP, ['a:9092']],
    ['a burst, then an arrival', REMOTE, ['a'], [...LOOP, 1_000, 'arrive', ...LOOP], []],
    ['a loop at the address that it dialed', REMOTE, [LOCAL.host], LOOP, []],
    ['a monitor that lists all topics', REMOTE, ['a'], times(50, 'list', 100), []],
    ['rare requests', REMOTE, ['a'], times(50, 'topic', BOOTSTRAP_LOOP_WINDOW_MS / 2), []],
    ['a loop when the broker stops', REMOTE, ['a'], [...LOOP, 'stop', ...LOOP], []],
    [
      'a loop that lasts',
      REMOTE,
      ['a'],
      times(REPEAT_WARNING_MS / 1_000 + 60, 'topic', 1_000),
      ['a:9092', 'a:9092'],
    ],
  ])('%s', (_, ip, hosts, steps, warned) => {
    expect(setUp().play(ip, hosts, [...steps, 60_000])).toEqual(warned)
  })

  it('more clients than the limit -> one warning, and the oldest client is forgotten', () => {
    const { play, log } = setUp()
    play(REMOTE, ['localhost'], ['arrive'])
    for (let i = 0; i < KAFKA_OBSERVED_CLIENTS_MAX; i++) play(`fd00::${i}:2`, ['localhost'], ['list'])
    expect(log.events).toHaveLength(1)
    expect(play(REMOTE, ['localhost'], [60_000, 'list'])).toHaveLength(2)
    expect(log.events[1]!.fields['reason']).toContain('set kafka.advertised.host')
  })

  it('Produce, Fetch and JoinGroup are arrivals; Metadata, FindCoordinator and ApiVersions are not', () => {
    expect([0, 1, 11, 3, 10, 18].filter((key) => isArrival(Uint8Array.of(0, key)))).toEqual([0, 1, 11])
  })
})
