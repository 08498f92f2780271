import { expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { failureOf, play, type Stage, topic } from './stage.ts'

const INDEXED = { configs: { 'key.index': 'true' } }

async function prepare({ client, sleep }: Stage, filler: readonly string[] = []) {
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
  play(INDEXED, async (stage) => {
    const { virtual, leader, followers, observer, starve, sleep } = stage
    const { valuesAt, erase } = await prepare(stage)
    starve(observer)
    const healed = sleep(300).then(() => virtual.network.heal())
    await erase()
    for (const id of [observer, leader, ...followers]) expect(await valuesAt(id)).toEqual(['bob'])
    await healed
    virtual.cluster.node(leader).kill()
    expect(await valuesAt('leader')).toEqual(['bob'])
  }))

it('an observer is alive but does not get the marker in time -> erase fails, and names it', () =>
  play(INDEXED, async (stage) => {
    const { users } = await prepare(stage)
    stage.starve(stage.observer)
    expect(await failureOf(users.erase('ada', { timeout: 500 }))).toContain(
      `broker ${stage.observer}, an observer`,
    )
  }))

it('an observer was down during the erasure -> it does not serve the key while it catches up', () =>
  play(INDEXED, async (stage) => {
    const { valuesAt, erase } = await prepare(stage, Array(12).fill('x'.repeat(900_000)))
    const observer = stage.virtual.cluster.node(stage.observer)
    observer.kill()
    await erase()
    stage.virtual.network.setLink(`node-${stage.leader}`, observer.name, { bytesPerMs: 2_000 })
    observer.start()
    await stage.sleep(3_000)
    expect(await valuesAt(stage.observer)).toEqual(['bob'])
  }))
