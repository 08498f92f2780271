// A leader that was replaced without its knowledge, and a client that still talks to it.
import { expect } from 'vitest'
import { type KeyScene, type Numbers, numbersOf, playKeys } from './scene.ts'

export const CONTROLLER = 1
export const INSUFFICIENT = new RangeError('insufficient funds')

export function pay(cents: number | null): number {
  if (cents === null || cents < 80) throw INSUFFICIENT
  return cents - 80
}

/** Stores 0 under the key `a`, through a client that is connected only to the leader. */
export async function clientOfLeader({ stage, leader }: KeyScene): Promise<Numbers> {
  const topic = numbersOf(stage.newClient({ bootstrapNodes: [leader] }))
  await topic.append('a', [0])
  return topic
}

/** A follower takes over and stores the value, while the leader and its allies learn nothing of it. */
export async function replaceLeader(
  { stage, leader, followers, sleep }: KeyScene,
  value: number | null,
  allies: readonly number[] = [],
): Promise<void> {
  const { cluster, network } = stage
  const cutOff = [leader, ...allies].map((id) => `node-${id}`)
  const rest = cluster.nodes.map(({ name }) => name).filter((name) => !cutOff.includes(name))
  network.partition([cutOff, rest])
  // The controller fences a broker soon after its connection closes.
  for (const name of cutOff) for (const other of rest) network.breakChannels(name, other)
  const { client } = cluster.client({ bootstrapNodes: [CONTROLLER] })
  await client.admin.electLeaders({ topic: 't', election: { kind: 'replica', replica: followers[0] } })
  await sleep(10)
  await numbersOf(client).append('a', [value])
}

export type StaleCall = [
  title: string,
  newValue: number | null,
  call: (topic: Numbers) => Promise<unknown>,
  expected: object,
]

export const stale = (value: number | null, body: (topic: Numbers) => Promise<void>): Promise<void> =>
  playKeys({}, async (scene) => {
    const topic = await clientOfLeader(scene)
    await replaceLeader(scene, value)
    expect(await topic.get('a', { readFrom: scene.leader })).toMatchObject({ value: 0 })
    await body(topic)
  })
