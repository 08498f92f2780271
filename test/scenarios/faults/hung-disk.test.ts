// One disk of three stops returning calls, while its process and its network go on.

import { expect, it } from 'vitest'
import { startStage } from '../../support/stage.ts'

async function leaderWithRecord() {
  const stage = await startStage({
    seed: 1,
    nodes: 3,
    settings: { 'log.tail.cache.bytes': 0, 'log.journal.bytes': 0 },
  })
  const client = stage.newClient()
  const producer = client.producer()
  const send = () => stage.done(producer.send({ topic: 't', value: 'x' }), 5_000)
  const partition = async () => (await stage.done(client.admin.describeTopic('t'))).partitions[0]!
  await stage.done(client.admin.createTopic({ name: 't' }))
  await send()
  return { stage, client, send, partition, leader: stage.node((await partition()).leader!) }
}

it('an fsync of the leader hangs -> another broker leads, and health says why', async () => {
  const { stage, client, send, partition, leader } = await leaderWithRecord()
  leader.disk.extraDelayMs = (kind) => (kind === 'sync' ? 3_600_000 : 0)
  expect(await send()).toMatchObject({ offset: 1 })
  expect((await partition()).isr).not.toContain(leader.id)
  await stage.pass(200)
  const { status, problems } = await stage.done(client.admin.cluster.health())
  expect(status).toBe('degraded')
  expect(problems).toContainEqual(
    expect.objectContaining({ code: 'disk-stalled', subject: { nodeId: leader.id } }),
  )
  await expect(
    stage.done(client.admin.quorum.transferController({ nodeId: leader.id }), 60_000),
  ).rejects.toThrow('is sidelined')
  expect(stage.failures).toEqual([])
})

it('a read hangs -> the client is sent to the next leader', async () => {
  const { stage, client, leader } = await leaderWithRecord()
  leader.disk.extraDelayMs = (kind) => (kind === 'read' ? 3_600_000 : 0)
  const { records } = await stage.done(client.read({ topic: 't', from: 'beginning' }), 5_000)
  expect(records).toHaveLength(1)
  expect(stage.events).toContain('node-sidelined')
})

it.each(['leader', 'follower'])(
  'the disk of the %s hangs while another node waits to return -> that node takes its place',
  async (role) => {
    const { stage, send, partition, leader: first } = await leaderWithRecord()
    let syncs = 0
    first.disk.extraDelayMs = (kind) => (kind === 'sync' && syncs++ === 0 ? 4_000 : 0)
    await send()
    await stage.pass(8_000)
    const { leader, isr } = await partition()
    expect(isr).not.toContain(first.id)
    const second = stage.node(isr.find((id) => (id === leader) === (role === 'leader'))!)
    second.disk.extraDelayMs = (kind) => (kind === 'sync' ? 3_600_000 : 0)
    await send()
    expect((await partition()).isr).toContain(first.id)
  },
)

it('the disks of three leaders hang in turn -> writes go on with the two nodes that wait to return', async () => {
  const { stage, send, partition } = await leaderWithRecord()
  for (const lastsMs of [4_000, 4_000, 3_600_000]) {
    const { disk } = stage.node((await partition()).leader!)
    const endMs = stage.nowMs + lastsMs
    disk.extraDelayMs = (kind) => (kind === 'sync' ? Math.max(0, endMs - stage.nowMs) : 0)
    await send()
    if (lastsMs < 10_000) await stage.pass(10_000)
  }
  expect(stage.events.filter((event) => /^node-(sidelined|returned)/.test(event))).toEqual(
    Array(3).fill('node-sidelined'),
  )
})

it('a hung follower that the ISR needs -> health says that writes wait for it', async () => {
  const { stage, client, send, partition, leader } = await leaderWithRecord()
  const [down, hung] = (await partition()).isr.filter((id) => id !== leader.id)
  stage.node(down!).kill()
  await send()
  stage.node(hung!).disk.extraDelayMs = (kind) => (kind === 'sync' ? 3_600_000 : 0)
  await expect(send()).rejects.toThrow()
  const { problems } = await stage.done(client.admin.cluster.health())
  expect(problems).toContainEqual(expect.objectContaining({ code: 'disk-stalled', severity: 'unavailable' }))
})
