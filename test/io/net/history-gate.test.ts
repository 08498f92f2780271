import { describe, expect, it } from 'vitest'
import type { Connection } from '../../../src/io/net/connection.ts'
import { HistoryGate } from '../../../src/io/net/history-gate.ts'
import { MemoryNetwork } from '../../../src/io/net/memory-transport.ts'
import { openConnection } from '../../../src/io/net/open-connection.ts'
import type { NodeHistory } from '../../../src/model/recovery.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { settle } from './settle.ts'
import { CLUSTER, OTHER_SECRET, openOptions, peerCredentials, SECRET, testNode } from './test-node.ts'

const HISTORIES = {
  empty: { clusterId: null, recoveryId: null },
  old: { clusterId: CLUSTER, recoveryId: null },
  recovered: { clusterId: CLUSTER, recoveryId: '1-000000000000000a' },
  rival: { clusterId: CLUSTER, recoveryId: '1-000000000000000b' },
  'recovered twice': { clusterId: CLUSTER, recoveryId: '2-000000000000000c' },
  joining: { clusterId: null, recoveryId: '1-000000000000000a' },
} as const satisfies Record<string, NodeHistory>

type Kind = keyof typeof HISTORIES

class World {
  readonly #clock = new ManualClock()
  readonly #network = new MemoryNetwork(this.#clock)

  async node(nodeId: number, kind: Kind, secret = SECRET) {
    const state = { nodeId, ...(HISTORIES[kind] as NodeHistory), hasStopped: false }
    const gate = new HistoryGate({
      own: () => state,
      adopt: (recoveryId) => Promise.resolve(void Object.assign(state, { recoveryId })),
      onSuperseded: () => void Object.assign(state, { hasStopped: true }),
    })
    const { clusterId } = state
    const { onChannel, connections } = testNode({
      clock: this.#clock,
      nodeId,
      clusterId,
      secret,
      history: gate,
    })
    await this.#network.listen({ host: `node-${nodeId}`, port: 1, onChannel })
    const dial = async (expectedNodeId: number, software = 'vltava test'): Promise<Connection | Error> => {
      const base = { clock: this.#clock, transport: this.#network, url: `ws://node-${expectedNodeId}:1` }
      const asPeer = peerCredentials({ nodeId, expectedNodeId, history: gate })
      const opened = openConnection(openOptions(base, { clusterId, asPeer, software })).then(
        ({ connection }) => connection,
        (error: Error) => error,
      )
      await settle(this.#clock)
      return opened
    }
    return { state, gate, connections, dial }
  }
}

describe('the handshake after a forced recovery', () => {
  it.each<[Kind, Kind, string]>([
    ['recovered', 'recovered', 'connected'],
    ['recovered', 'empty', 'connected'],
    ['empty', 'recovered', 'connected'],
    ['joining', 'recovered twice', 'connected'],
    ['old', 'recovered', 'stops'],
    ['recovered', 'recovered twice', 'stops'],
    ['recovered', 'old', 'refused'],
    ['recovered', 'rival', 'refused'],
    ['joining', 'old', 'refused'],
    ['old', 'joining', 'refused'],
  ])('%s dials %s -> %s', async (dialerKind, acceptorKind, expected) => {
    const world = new World()
    const [dialer, acceptor] = [await world.node(1, dialerKind), await world.node(2, acceptorKind)]
    const result = await dialer.dial(2)
    const isRefused = result instanceof Error
    expect(dialer.state.hasStopped ? 'stops' : isRefused ? 'refused' : 'connected').toBe(expected)
    expect(acceptor.connections[0]!.identity === null).toBe(isRefused)
    expect(acceptor.state).toMatchObject({ ...HISTORIES[acceptorKind], hasStopped: false })
    if (isRefused) expect(result.message).toMatch(/--join|cannot be merged/)
  })

  it('the recovered node has another secret -> nobody stops for it', async () => {
    const world = new World()
    const old = await world.node(1, 'old')
    await world.node(2, 'recovered', OTHER_SECRET)
    expect(await old.dial(2)).toMatchObject({ code: 'AUTHENTICATION_FAILED' })
    expect(old.state.hasStopped).toBe(false)
  })

  it('an old node whose release is too old dials a recovered one -> it still learns of the recovery, and stops', async () => {
    const world = new World()
    const old = await world.node(1, 'old')
    await world.node(2, 'recovered')
    await old.dial(2, 'vltava/0.5.0')
    expect(old.state.hasStopped).toBe(true)
  })

  it('an empty node meets an old one first, then the survivor -> it drops the old one in both directions', async () => {
    const world = new World()
    const [empty, old] = [await world.node(1, 'empty'), await world.node(2, 'old')]
    await world.node(3, 'recovered')
    const connections = [await empty.dial(2), await old.dial(1), await empty.dial(3)] as Connection[]
    expect(connections.map(({ isOpen }) => isOpen)).toEqual([false, false, true])
    expect(empty.state.recoveryId).toBe(HISTORIES.recovered.recoveryId)
  })

  it('an empty node that the survivor has dialed joins the old cluster -> that connection ends', async () => {
    const world = new World()
    const [empty, survivor] = [await world.node(1, 'empty'), await world.node(3, 'recovered')]
    await survivor.dial(1)
    Object.assign(empty.state, HISTORIES.old)
    empty.gate.closeOtherHistories()
    expect(empty.connections[0]!.isOpen).toBe(false)
  })
})
