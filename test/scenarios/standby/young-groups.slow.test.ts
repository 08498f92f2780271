// Groups and queues that start at the end of a log after the standby's point, so that a recovery undoes their start.

import { describe, expect, it } from 'vitest'
import { type Client, json, text } from '../../../src/client/browser.ts'
import {
  createJsonTopic,
  failOver,
  freezePoint,
  setStandbyBlocked,
  startRegions,
  untilPoint,
} from './regions.ts'

const FORMAT = { key: text(), value: json() }
const NEW = ['new 0', 'new 1', 'new 2', 'new 3']

interface Running {
  health(): unknown
  ready(): Promise<unknown>
  close(): Promise<unknown>
}

type Start = (client: Client, onValue: (value: unknown) => void, onAssigned?: () => void) => Running

const consume: Start = (client, onValue) =>
  client.topic('t', FORMAT).consume('g', ({ value }) => onValue(value), { from: 'end' })
const work: Start = (client, onValue) =>
  client.topic('t', FORMAT).work('g', ({ value }) => onValue(value), { from: 'end' })
const withDeadLetters: Start = (client, onValue) =>
  client.topic('t', FORMAT).consume('g', ({ value }) => onValue(value), { from: 'end', deadLetter: true })
const consumeBatches: Start = (client, onValue) =>
  client.topic('t', FORMAT).consumeBatches(
    'g',
    (records) => {
      for (const { value } of records) onValue(value)
    },
    { from: 'end' },
  )
const groupConsumer: Start = (client, onValue, onAssigned) => {
  const consumer = client.consumer({ group: 'g', topics: ['t'], from: 'end', onAssigned })
  // An error shows up among the values, where the test sees it.
  consumer.run(({ value }) => onValue(JSON.parse(new TextDecoder().decode(value!)))).catch(onValue)
  return consumer
}

/** A topic with old records, and consumers whose links can be cut, so that the recovered node takes writes before they return. */
async function setUp(partitions = 1) {
  const stage = await startRegions({ ordinary: 1 })
  const topic = await createJsonTopic(stage, 't', { partitions })
  const send = async (values: readonly string[], partition = 0): Promise<void> => {
    for (const value of values) await stage.done(topic.send(value, { partition }), 120_000)
  }
  await send(['old 0', 'old 1'])
  await untilPoint(stage)
  const seen: unknown[] = []
  const join = async (start: Start) => {
    const { client, name } = stage.cluster.client({ bootstrapNodes: [1, 2] })
    const running = start(client, (value) => void seen.push(value))
    await stage.done(running.ready())
    const setCut = (blocked: boolean): void => {
      for (const id of [1, 2]) {
        stage.network.setLink(name, stage.node(id).name, { blocked })
        stage.network.setLink(stage.node(id).name, name, { blocked })
      }
    }
    return { running, setCut }
  }
  const untilSeen = (value: string) => stage.until(() => seen.includes(value), 180_000)
  return { stage, send, seen, join, untilSeen }
}

describe('a worker whose added partition is undone by a recovery', () => {
  it('the partition is added again -> it gets the jobs, and reports no problem meanwhile', async () => {
    const { stage, send, join, untilSeen } = await setUp()
    const { running } = await join(work)
    const addPartition = () => stage.done(stage.client.admin.createPartitions('t', 2))
    await untilPoint(stage)
    setStandbyBlocked(stage, true)
    await addPartition()
    await send(['lost'], 1)
    await untilSeen('lost')
    await failOver(stage)
    setStandbyBlocked(stage, false)
    await send(['new 0'])
    await untilSeen('new 0')
    await stage.pass(120_000)
    expect(running.health()).toMatchObject({ progressing: true })

    await addPartition()
    await send(['new 1'], 1)
    await untilSeen('new 1')
  })
})

describe('a running consumer whose start is undone by a recovery', () => {
  it.each([
    ['consume', consume],
    ['consume with dead letters', withDeadLetters],
    ['consumeBatches', consumeBatches],
    ['groupConsumer', groupConsumer],
    ['work', work],
  ])(
    '%s, which had started among the lost records -> it gets all new records, and no old ones',
    async (_, start) => {
      const { stage, send, seen, join, untilSeen } = await setUp()
      await freezePoint(stage)
      await send(['lost 0', 'lost 1'])
      const { setCut } = await join(start)
      await send(['lost 2'])
      await untilSeen('lost 2')
      setCut(true)
      await failOver(stage)
      await send(NEW)
      setCut(false)
      await untilSeen('new 3')
      expect(seen).toEqual(['lost 2', ...NEW])
    },
  )

  it.each([
    ['consume with dead letters', withDeadLetters],
    ['work', work],
  ])('%s, and the standby never learned of its topics -> it creates them again', async (_, start) => {
    const { stage, send, seen, join, untilSeen } = await setUp()
    setStandbyBlocked(stage, true)
    await stage.pass(30_000)
    const { setCut } = await join(start)
    setCut(true)
    await failOver(stage)
    await send(NEW)
    setCut(false)
    await stage.pass(60_000)
    await send(['last'])
    await untilSeen('last')
    // A member may read on for a moment before it learns that it has lost its partitions.
    expect([...new Set(seen)]).toEqual([...NEW, 'last'])
  })

  it('it had no partition before -> it gets all new records', async () => {
    const { stage, send, seen, join, untilSeen } = await setUp()
    await freezePoint(stage)
    const owner = await join(consume)
    const spare = await join(consume)
    owner.setCut(true)
    spare.setCut(true)
    await failOver(stage)
    await send(NEW)
    spare.setCut(false)
    await untilSeen('new 3')
    expect(seen).toEqual(NEW)
  })

  it.each([
    ['consume', consume],
    ['work', work],
  ])('%s, and a partition is added after the recovery -> it is read from its beginning', async (_, start) => {
    const { stage, send, seen, join, untilSeen } = await setUp()
    await freezePoint(stage)
    const { setCut } = await join(start)
    setCut(true)
    await failOver(stage)
    await stage.done(stage.client.admin.createPartitions('t', 2), 120_000)
    await send(NEW, 1)
    setCut(false)
    await untilSeen('new 3')
    expect(seen).toEqual(NEW)
  })
})

describe('a group that an operator deletes while its member is cut off', () => {
  it.each([
    ['groupConsumer', 'is older than the point'],
    ['work', 'is older than the point'],
    ['groupConsumer', 'has started again after the recovery'],
    ['work', 'has started again after the recovery'],
  ])('%s, and it %s -> it starts at the end', async (method, age) => {
    const { stage, send, seen, join, untilSeen } = await setUp()
    const isOlder = age === 'is older than the point'
    if (!isOlder) await freezePoint(stage)
    // A member may read on for a moment before it learns that it has lost its partitions.
    const onAssigned = (): void => void seen.splice(0)
    const { setCut } = await join(
      method === 'work' ? work : (client, onValue) => groupConsumer(client, onValue, onAssigned),
    )
    if (isOlder) await untilPoint(stage)
    setCut(isOlder)
    await failOver(stage)
    if (!isOlder) {
      await stage.pass(30_000)
      await send(['first'])
      await untilSeen('first')
      await stage.pass(30_000)
      setCut(true)
    }
    await stage.pass(120_000)
    const { groups, queues } = stage.client.admin
    await stage.done(method === 'work' ? queues.delete('g') : groups.delete('g'))
    await send(['skipped'])
    seen.splice(0)
    setCut(false)
    await stage.pass(120_000)
    await send(['last'])
    await untilSeen('last')
    expect(seen).toEqual(['last'])
  })
})
