// Relays between three nodes in memory: node 1 reaches node 3 through node 2.
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../src/base/random.ts'
import { openRelay } from '../../src/formats/protocol/peer/partial-failures.ts'
import { findController } from '../../src/formats/protocol/peer/quorum.ts'
import { MemoryNetwork } from '../../src/io/net/memory-transport.ts'
import { openConnection } from '../../src/io/net/open-connection.ts'
import { toVltavaError } from '../../src/model/errors.ts'
import { RELAYS_PER_CONNECTION_MAX } from '../../src/model/limits.ts'
import type { NodeContext } from '../../src/server/node-context.ts'
import { PeerConnections } from '../../src/server/peer-connections.ts'
import { ManualClock } from '../../src/testing/process/manual-clock.ts'
import { settle } from '../io/net/settle.ts'
import { CLUSTER, incarnationOf, mac, openOptions, SECRET, testNode } from '../io/net/test-node.ts'

const urlOf = (nodeId: number): string => `ws://node-${nodeId}:7101`

async function threeNodes() {
  const clock = new ManualClock()
  const transport = new MemoryNetwork(clock)
  const start = async (nodeId: number) => {
    const node = testNode({ clock, nodeId })
    await transport.listen({ host: `node-${nodeId}`, port: 7101, onChannel: node.onChannel })
    const secret = SECRET.slice()
    const environment = { clock, transport, mac, log: node.log, random: seededRandom(nodeId) }
    const context = {
      connectTimeoutMs: 2_000,
      environment,
      nodeId,
      incarnationId: incarnationOf(nodeId),
      secret,
      software: 'test',
      directory: { clusterId: CLUSTER },
      loopback: new MemoryNetwork(clock),
    }
    await context.loopback.listen({ host: 'self', port: 1, onChannel: node.onChannel })
    const addresses = [1, 2, 3].map((id) => ({ nodeId: id, url: urlOf(id) }))
    const peers = new PeerConnections(context as unknown as NodeContext, node.router, addresses)
    return { ...node, peers, secret }
  }
  const done = async <T>(work: Promise<T>): Promise<T> => {
    work.catch(() => {})
    await settle(clock)
    return work
  }
  const refusalOf = (work: Promise<unknown>): Promise<string> =>
    done(
      work.then(
        String,
        (thrown: unknown) => `${toVltavaError(thrown).code} ${toVltavaError(thrown).message}`,
      ),
    )
  const [caller, relay, target] = [await start(1), await start(2), await start(3)]
  const carrier = await done(caller.peers.connect(2))
  const onward = await done(relay.peers.connect(3))
  return { clock, transport, caller, relay, target, carrier, onward, done, refusalOf }
}

describe('a connection through another node', () => {
  it('both ends know each other, not the relaying node', async () => {
    const { caller, target, done } = await threeNodes()
    target.router.handle(findController, ({ connection }) => ({
      body: { controllerId: connection.identity!.nodeId, term: 0, wallMs: null },
    }))
    const connection = await done(caller.peers.connectVia(3, 2))
    expect(connection.identity).toEqual({ nodeId: 3, incarnationId: incarnationOf(3) })
    const { body } = await done(connection.request(findController, {}, { timeoutMs: 1_000 }))
    expect(body.controllerId).toBe(1)
  })

  it.each(['caller', 'target', 'carrier', 'relaying node'] as const)(
    'the %s closes -> both ends see it',
    async (side) => {
      const { clock, caller, relay, target, carrier, done } = await threeNodes()
      const dialed = await done(caller.peers.connectVia(3, 2))
      const accepted = target.connections.at(-1)!
      if (side === 'relaying node') relay.peers.close()
      else ({ caller: dialed, target: accepted, carrier })[side].abort()
      await settle(clock)
      expect([dialed.isOpen, accepted.isOpen]).toEqual([false, false])
    },
  )

  it('the ends have different secrets -> refused, although the relay opened', async () => {
    const { caller, target, refusalOf } = await threeNodes()
    caller.secret.fill(9)
    expect(await refusalOf(caller.peers.connectVia(3, 2))).toMatch(/^AUTHENTICATION_FAILED/)
    expect(target.connections.at(-1)).toMatchObject({ isOpen: false, identity: null })
  })

  it('a client asks for a relay -> refused, and nothing is dialled', async () => {
    const { clock, transport, target, done, refusalOf } = await threeNodes()
    const { connection } = await done(openConnection(openOptions({ clock, transport, url: urlOf(2) })))
    const request = connection.request(openRelay, { relayId: 0, nodeId: 3 }, { timeoutMs: 1_000 })
    expect(await refusalOf(request)).toMatch(/^CLUSTER_AUTHORIZATION_FAILED/)
    expect(target.connections).toHaveLength(1)
  })

  it('the relaying node has no link to the target -> refused', async () => {
    const { caller, refusalOf } = await threeNodes()
    expect(await refusalOf(caller.peers.connectVia(4, 2))).toMatch(/^CONNECTION_FAILED .*no link to node 4/)
  })

  it('too many on one connection -> refused until one closes', async () => {
    const { clock, caller, done, refusalOf } = await threeNodes()
    const first = await done(caller.peers.connectVia(3, 2))
    for (let i = 1; i < RELAYS_PER_CONNECTION_MAX; i++) await done(caller.peers.connectVia(3, 2))
    expect(await refusalOf(caller.peers.connectVia(3, 2))).toMatch(/^SERVER_BUSY/)
    first.close()
    await settle(clock)
    expect((await done(caller.peers.connectVia(3, 2))).isOpen).toBe(true)
  })
})
