import { expect, it } from 'vitest'
import { play, topic, valuesOf } from './scene.ts'

it("a point read: the token's record is written but not committed -> waits for the commit, and returns it", () =>
  play({}, async ({ client, stage, send, starve, sleep, followers }) => {
    await send('a')
    starve(followers[0])
    const after = (await client.producer({ acks: 1 }).send({ topic, value: 'b' })).token
    const reading = client.read({ topic, after })
    await sleep(500)
    stage.network.heal()
    expect(valuesOf(await reading)).toEqual(['a', 'b'])
  }))
