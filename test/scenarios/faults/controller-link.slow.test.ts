// A broker loses its link to the active controller, and no other link.

import { describe, expect, it } from 'vitest'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { type Stage, startStage } from '../../support/stage.ts'

type Role = 'a pure broker' | 'a voter'
type Failure = 'goes silent' | 'is reset' | 'loses one direction'

/** Nodes 1 to 3 vote, and all four are brokers. */
class Story {
  readonly stage: Stage
  readonly active: SimulatedNode
  readonly victim: SimulatedNode
  /** The voters that can relay. */
  readonly others: readonly SimulatedNode[]

  private constructor(stage: Stage, role: Role) {
    const { nodes } = stage
    this.stage = stage
    this.active = nodes.find(({ server }) => server?.controller?.isActive)!
    const inactive = nodes.slice(0, 3).filter((node) => node !== this.active)
    this.victim = role === 'a voter' ? inactive[0]! : nodes[3]!
    this.others = inactive.filter((node) => node !== this.victim)
  }

  static async begin(seed: number, role: Role): Promise<Story> {
    const stage = await startStage({ seed, nodes: 4, voters: 3 })
    await stage.pass(1_000)
    stage.events.length = 0
    return new Story(stage, role)
  }

  get isRelayed(): boolean {
    return this.victim.server!.broker!.isControllerRelayed
  }

  get isFenced(): boolean {
    return this.active.server!.controller!.image.brokers.get(this.victim.id)!.fenced
  }

  fail(failure: Failure, other: SimulatedNode = this.active): void {
    const { network } = this.stage
    const [a, b] = [this.victim.name, other.name]
    if (failure === 'goes silent') network.partition([[a], [b]])
    else if (failure === 'loses one direction') network.blockOneWay(b, a)
    else {
      network.setLink(a, b, { refuseDials: true })
      network.setLink(b, a, { refuseDials: true })
      network.breakChannels(a, b)
    }
  }
}

const CASES = (['a pure broker', 'a voter'] as const).flatMap((role, r) =>
  (['goes silent', 'is reset', 'loses one direction'] as const).map(
    (failure, f) => [role, failure, 10 * r + f + 1] as const,
  ),
)

describe('the link between a broker and the active controller', () => {
  it.each(CASES)(
    'of %s %s -> it is never fenced, follows the metadata, and returns to the direct link',
    async (role, failure, seed) => {
      const story = await Story.begin(seed, role)
      const { stage, victim } = story
      story.fail(failure)
      await stage.pass(8_000)
      expect(story.isRelayed).toBe(true)
      // The victim forwards the command, and responds when it has the new topic.
      const request = { name: 't', partitions: 1, replicationFactor: 1 }
      const client = stage.newClient({ name: 'near' })
      stage.network.partition([
        ['near'],
        stage.nodes.filter((node) => node !== victim).map(({ name }) => name),
      ])
      await stage.done(client.admin.createTopic(request))
      expect(victim.server!.broker!.image.topicIds.has('t')).toBe(true)
      await stage.done(client.close())
      stage.network.heal()
      await stage.until(() => !story.isRelayed, 10_000)
      await stage.pass(8_000)
      expect(story.isRelayed).toBe(false)
      expect(victim.isReady).toBe(true)
      expect(stage.events).not.toContain('broker-fenced')
      expect(stage.failures).toEqual([])
    },
  )

  it.each(CASES.filter(([, failure]) => failure !== 'loses one direction'))(
    'of %s %s, and it is killed -> fenced after the grace; its next run registers through the relay',
    async (role, failure, seed) => {
      const story = await Story.begin(seed, role)
      const { stage, victim } = story
      story.fail(failure)
      await stage.until(() => story.isRelayed)
      await stage.pass(600)
      victim.kill()
      expect(await stage.until(() => story.isFenced)).toBeLessThan(400)
      victim.start()
      await stage.untilAllReady()
      expect(story.isRelayed).toBe(true)
      expect(stage.failures).toEqual([])
    },
  )

  it('of a leader -> its changes of the ISR and its controlled shutdown reach the controller', async () => {
    const story = await Story.begin(21, 'a pure broker')
    const { stage, victim, others } = story
    const topic = await stage.createTopic({ name: 't' })
    const client = stage.newClient()
    const replicas = [victim.id, ...others.map(({ id }) => id)]
    await stage.done(client.admin.reassignPartitions([{ topic: 't', partition: 0, replicas }]))
    await stage.until(() => topic.image.reassignment === null && topic.image.leader === victim.id, 600_000)
    story.fail('goes silent')
    await stage.until(() => story.isRelayed)
    others[0]!.stop()
    await stage.until(() => others[0]!.currentIncarnation === null)
    others[0]!.start()
    // Only the leader can propose that the replica joins again.
    await topic.untilFull()
    expect(topic.image.leader).toBe(victim.id)
    expect((await topic.send(['a'])).acknowledged).toEqual(['a'])
    victim.stop()
    await stage.until(() => topic.image.leader !== victim.id)
    expect(story.isFenced).toBe(false)
    expect(stage.failures).toEqual([])
  })

  it.each([0, 1])(
    'and then its link to voter %i of the two others -> the last voter relays',
    async (index) => {
      const story = await Story.begin(22, 'a pure broker')
      const { stage, others } = story
      story.fail('goes silent')
      await stage.until(() => story.isRelayed)
      story.fail('goes silent', others[index])
      await stage.pass(15_000)
      expect(story.isRelayed).toBe(true)
      expect(story.isFenced).toBe(false)
      expect(stage.failures).toEqual([])
    },
  )
})
