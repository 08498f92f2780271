import { expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { failureOf, play, type Scene, topic } from './scene.ts'

const INDEXED = { configs: { 'key.index': 'true' } }

async function prepare({ client, sleep }: Scene, filler: readonly string[] = []) {
  const users = client.topic(topic, { value: text() })
  await users.sendAll(['ada', 'bob'].map((key) => ({ key, value: key })))
  await sleep(500)
  const valuesAt = async (readFrom: number | 'leader') => {
    const { records } = await client.read({ topic, partition: 0, from: 'beginning', readFrom, limit: 2 })
    return records.flatMap(({ value }) => (value?.length === 3 ? new TextDecoder().decode(value) : []))
  }
  const erase = async () => {
    for (const value of filler) await users.send(value, { key: 'filler' })
    await users.erase('ada')
  }
  return { users, valuesAt, erase }
}

it('a key is erased -> no replica serves it, even a slow observer, or after a failover', () =>
  play(INDEXED, async (scene) => {
    const { stage, leader, followers, observer, starve, sleep } = scene
    const { valuesAt, erase } = await prepare(scene)
    starve(observer)
    const healed = sleep(300).then(() => stage.network.heal())
    await erase()
    for (const id of [observer, leader, ...followers]) expect(await valuesAt(id)).toEqual(['bob'])
    await healed
    stage.node(leader).kill()
    expect(await valuesAt('leader')).toEqual(['bob'])
  }))

it('an observer is alive but does not get the marker in time -> erase fails, and names it', () =>
  play(INDEXED, async (scene) => {
    const { users } = await prepare(scene)
    scene.starve(scene.observer)
    expect(await failureOf(users.erase('ada', { timeout: 500 }))).toContain(
      `broker ${scene.observer}, an observer`,
    )
  }))

it('an observer was down during the erasure -> it does not serve the key while it catches up', () =>
  play(INDEXED, async (scene) => {
    const { valuesAt, erase } = await prepare(scene, Array(12).fill('x'.repeat(900_000)))
    const observer = scene.stage.node(scene.observer)
    observer.kill()
    await erase()
    scene.stage.network.setLink(`node-${scene.leader}`, observer.name, { bytesPerMs: 2_000 })
    observer.start()
    await scene.sleep(3_000)
    expect(await valuesAt(scene.observer)).toEqual(['bob'])
  }))
