import { describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import {
  fill,
  limitLinks,
  PLATFORMS,
  REMOTE,
  Remote,
  startWithTopic,
  takeRecords,
  timed,
  topic,
} from './remote.ts'

type MakeCall = (client: Client, remote: Remote) => () => Promise<unknown>

const sending =
  (bytes: number): MakeCall =>
  (client) => {
    const producer = client.producer()
    return () => producer.send({ topic, value: new Uint8Array(bytes) })
  }

const consuming: MakeCall = (client, { stage }) => {
  const records = client.consumer({ topic, from: 'beginning' })[Symbol.asyncIterator]()
  const producer = stage.newClient().producer()
  return () => Promise.all([producer.send({ topic, value: 'x' }), records.next()])
}

const CALLS: readonly (readonly [string, MakeCall])[] = [
  ['a small send', sending(10)],
  ['a large send', sending(200_000)],
  ['a consumer', consuming],
  ['an admin call', (client) => () => client.admin.listTopics()],
  ['a point read', (client) => () => client.read({ topic })],
]

describe.each(PLATFORMS)('a client that is frozen between calls, in %s', (platform) => {
  it.each(CALLS)(
    '%s after a NAT has forgotten the connection -> recovers as fast each time',
    async (_name, make) => {
      const stage = await startWithTopic()
      const remote = new Remote(stage)
      const call = make(remote.remoteClient(platform), remote)
      await timed(stage, call())
      for (const frozenMs of [1_000, 1_000, 1_000, 60_000, 1_000, 5_000]) {
        remote.forgetConnections()
        await remote.freeze(frozenMs)
        expect(await timed(stage, call())).toBeLessThan(2_000)
      }
    },
  )

  it('connections that are forgotten without a freeze -> recovers as fast each time', async () => {
    const stage = await startWithTopic()
    const remote = new Remote(stage)
    const call = sending(10)(remote.remoteClient(platform), remote)
    await timed(stage, call())
    for (let i = 0; i < 4; i++) {
      remote.forgetConnections()
      expect(await timed(stage, call())).toBeLessThan(2_000)
    }
  })

  it('no broker answered in the first call -> a consumer of the next call makes its own attempts', async () => {
    const stage = await startWithTopic()
    const remote = new Remote(stage)
    await fill(stage, { count: 1, bytes: 1 })
    const { network } = stage
    const client = remote.remoteClient(platform)
    const call = (): Promise<number> =>
      timed(stage, takeRecords(client.consumer({ topic, from: 'beginning' }), 1))
    network.setLink(REMOTE, 'node-1', { refuseDials: true })
    await expect(call()).rejects.toMatchObject({ code: 'BOOTSTRAP_UNREACHABLE' })
    network.heal()
    await remote.freeze(60_000)
    expect(await call()).toBeLessThan(100)
  })

  const INTERRUPTED: readonly (readonly [string, (client: Client) => Promise<unknown>])[] = [
    ['a send', (client) => client.producer().send({ topic, value: 'x' })],
    ['a consumer', (client) => takeRecords(client.consumer({ topic, from: 'beginning' }), 1)],
    ['an admin call', (client) => client.admin.describeTopic(topic)],
  ]

  describe.each(['its first connection', 'a forgotten connection'])(
    'past all its deadlines, while it waits for %s',
    (what) => {
      it.each(INTERRUPTED)('%s -> succeeds after the freeze', async (_name, begin) => {
        const stage = await startWithTopic()
        const remote = new Remote(stage)
        await fill(stage, { count: 1, bytes: 1 })
        limitLinks(stage, 'up', Number.POSITIVE_INFINITY)
        const client = remote.remoteClient(platform)
        if (what === 'a forgotten connection')
          await timed(stage, client.producer().send({ topic, value: 'x' }))
        remote.forgetConnections()
        const call = begin(client)
        await stage.pass(1)
        await remote.freeze(150_000)
        expect(await timed(stage, call)).toBeLessThan(2_000)
      })
    },
  )
})
