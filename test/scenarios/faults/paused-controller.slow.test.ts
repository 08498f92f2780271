// The active controller stops for longer than anybody waits for it, and goes on as if no time had passed.

import { describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { isActiveController, startStage } from '../../support/stage.ts'

const imageOf = ({ server }: SimulatedNode) => server!.controller!.image

/** How an attempt to create a topic ended. */
async function create(client: Client, name: string): Promise<string> {
  try {
    await client.admin.createTopic({ name, partitions: 1, replicationFactor: 2, timeoutMs: 20_000 })
    return 'created'
  } catch (error) {
    return (error as { code: string }).code
  }
}

describe('RAFT-32: nothing rests on a lease', () => {
  it.each([1, 2, 3, 4])(
    'RAFT-32: the active controller is paused for several elections with requests in its sockets (seed %i) -> it answers none of them from what it knew, and changes nothing',
    async (seed) => {
      const stage = await startStage({ seed, nodes: 3 })
      const { nodes } = stage
      await stage.pass(500)
      const client = stage.newClient({ name: 'free' })
      const captive = stage.newClient({ name: 'captive' })
      const old = nodes.find(isActiveController)!
      const others = nodes.filter((node) => node !== old)
      // This client knows no other node; its requests wait at the node that is paused.
      stage.network.partition([['captive'], others.map(({ name }) => name)])
      expect(await stage.done(create(captive, 'before'))).toBe('created')

      old.pause()
      const late = [create(captive, 'same'), create(captive, 'gone')]
      await stage.until(() => others.some(isActiveController))
      await stage.until(() => imageOf(others.find(isActiveController)!).brokers.get(old.id)!.fenced)
      expect(await stage.done(create(client, 'same'))).toBe('created')
      await stage.done(client.admin.deleteTopic('before'))
      await stage.pass(2_000)
      const active = others.find(isActiveController)!
      const { topicIds } = imageOf(active)
      expect([...topicIds.keys()]).toEqual(['same'])

      old.resume()
      const fenced = new Set<number>()
      const answers = await stage.done(Promise.all(late), 60_000)
      await stage.until(() => {
        for (const { brokerId, fenced: isFenced } of imageOf(active).brokers.values()) {
          if (isFenced) fenced.add(brokerId)
        }
        return nodes.every((node) => node.isReady) && !isActiveController(old)
      })
      // The topic was there already by then: only who was replaced could believe that it made it.
      expect(answers[0]).toBe('TOPIC_ALREADY_EXISTS')
      // No other client had made this one. Its request may lie in two sockets, because the client gave up on the first.
      expect(['created', 'TOPIC_ALREADY_EXISTS']).toContain(answers[1])
      expect([...fenced].filter((id) => id !== old.id)).toEqual([])
      const end = imageOf(active).metadataOffset
      await stage.until(() => nodes.every((node) => imageOf(node).metadataOffset >= end))
      for (const node of nodes) {
        expect(imageOf(node).topicIds.get('same')).toBe(topicIds.get('same'))
        expect([...imageOf(node).topicIds.keys()].sort()).toEqual(['gone', 'same'])
      }
      expect(stage.failures).toEqual([])
    },
  )
})
