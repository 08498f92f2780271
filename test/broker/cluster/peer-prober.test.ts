import { setImmediate } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { PeerProber } from '../../../src/broker/cluster/peer-prober.ts'
import { Peers } from '../../../src/broker/cluster/peers.ts'
import type { ConnectPeer } from '../../../src/broker/common/broker-environment.ts'
import { EMPTY_IMAGE } from '../../../src/core/metadata/cluster-image.ts'
import type { Connection } from '../../../src/io/net/connection.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'
import { clusterOf } from '../../core/metadata/cluster-fixture.ts'
import { testContext } from '../test-context.ts'

/** A survey of brokers 2 and 3, which are both dead. */
function survey() {
  const clock = new ManualClock()
  const log = new RecordingLog()
  const dead = new Set<NodeId>([2, 3])
  let peers: readonly NodeId[] = [2, 3]
  let changes = 0
  const answering = { request: () => Promise.resolve({ body: {} }) } as unknown as Connection
  const connectPeer: ConnectPeer = (nodeId) =>
    dead.has(nodeId) ? Promise.reject(new VltavaError('CONNECTION_FAILED')) : Promise.resolve(answering)
  const asked = new PeerProber(
    testContext({
      environment: { clock, log },
      settings: { roundTripTimeoutMs: 1_000 },
      peers: new Peers(clock, connectPeer, () => EMPTY_IMAGE),
      image: () => clusterOf([1, ...peers]),
      heartbeatNow: () => changes++,
    }),
  )
  asked.start()
  return {
    clock,
    start: () => asked.start(),
    kill: (nodeId: NodeId) => dead.add(nodeId),
    revive: (nodeId: NodeId) => dead.delete(nodeId),
    fence: (nodeId: NodeId) => {
      peers = peers.filter((peer) => peer !== nodeId)
    },
    /** Lets the next round take place. */
    round: async () => {
      clock.advance(1_000)
      await setImmediate()
    },
    state: () => ({
      unreachable: [...asked.unreachablePeers],
      changes,
      logged: log.events.map(({ event, fields }) => `${event} ${String(fields['brokerId'])}`),
    }),
  }
}

it('a dead broker is fenced -> forgotten without a word, and the controller hears of it; one that answers again is logged', async () => {
  const { clock, revive, fence, round, state } = survey()
  await setImmediate()
  const lost = ['broker-unreachable 2', 'broker-unreachable 3']
  expect(state()).toEqual({ unreachable: [2, 3], changes: 2, logged: lost })
  fence(2)
  await round()
  expect(state()).toEqual({ unreachable: [3], changes: 3, logged: lost })
  revive(3)
  await round()
  expect(state()).toEqual({ unreachable: [], changes: 4, logged: [...lost, 'broker-reachable 3'] })
  await round()
  expect(clock.pendingTimers).toBe(0)
})

it('a sign of a lost connection during the last pause -> another round follows, but not before the pause ends', async () => {
  const { start, kill, revive, round, state } = survey()
  await setImmediate()
  revive(2)
  revive(3)
  await round()
  kill(2)
  start()
  await setImmediate()
  expect(state().unreachable).toEqual([])
  await round()
  expect(state().unreachable).toEqual([2])
})
