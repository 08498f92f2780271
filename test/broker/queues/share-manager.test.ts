import { describe, expect, it } from 'vitest'
import { parseDeadLetter } from '../../../src/model/queues/dead-letter-format.ts'
import { groupId } from '../groups/wired-group.ts'
import { WiredQueue } from './wired-queue.ts'

const textOf = (bytes: Uint8Array | null) => bytes && new TextDecoder().decode(bytes)

describe('failures', () => {
  it("Q-01: the write of the queue's state is held back -> an accept is confirmed only after that write", async () => {
    const queue = await new WiredQueue().start(1)
    const { stage, leader } = queue
    const member = await queue.member()
    expect(await member.fetch(1)).toEqual([0])
    const others = stage.nodes.filter((node) => node !== leader)
    for (const node of others) node.pause()
    const responses: (string | null)[] = []
    const accepted = member.send('accept', 0).then((error) => responses.push(error))
    await stage.pass(300)
    expect(responses).toEqual([])
    for (const node of others) node.resume()
    await stage.done(accepted)
    expect(responses).toEqual([null])
  })

  it('Q-02: a leader is cut off with its members -> it neither confirms an accept nor delivers what its successor has finished', async () => {
    const queue = await new WiredQueue().start(2)
    const { stage, jobs, leader: old } = queue
    const zombie = await queue.member()
    expect(await zombie.fetch(1)).toEqual([0])
    const others = stage.nodes.filter((node) => node !== old)
    for (const { name } of others) {
      stage.network.blockOneWay(old.name, name)
      stage.network.blockOneWay(name, old.name)
    }
    await stage.until(() => jobs.leaders[0] !== old)
    const member = await queue.member()
    await stage.pass(1_000)
    expect(await member.fetch(2, 10_000)).toEqual([0, 1])
    expect(await member.ack('accept', 1)).toBeNull()
    const accepted = zombie.send('accept', 0)
    expect(await zombie.fetch(1)).not.toEqual([1])
    stage.network.heal()
    expect(await stage.done(accepted)).toBe('NOT_LEADER_OR_FOLLOWER')
    expect(await member.ack('release', 0)).toBeNull()
    expect(await member.fetch(2)).toEqual([0])
  })
})

describe('dead letters', () => {
  it("a reject, and a release at the limit -> letters with the record, the worker's reason and Kafka's headers", async () => {
    const queue = await new WiredQueue().start(0)
    const producer = queue.stage.newClient().producer({ compression: 'gzip' })
    const headers = [{ key: 'trace', value: 't' }]
    await queue.stage.done(
      Promise.all(
        ['a', 'b'].map((key) => producer.send({ topic: 'jobs', key, value: key.repeat(500), headers })),
      ),
    )
    const member = await queue.member()
    await member.fetch(2)
    await member.ack('reject', 0, 0, 'TypeError: no')
    await member.ack('release', 1)
    await member.fetch(2)
    await member.ack('release', 1, 1, 'Error: again')
    await queue.stage.until(() => queue.status?.startOffset === 2)
    const letters = await queue.letters()
    expect(letters.map(({ key, value }) => [textOf(key), value?.length])).toEqual([
      ['a', 500],
      ['b', 500],
    ])
    expect(letters.map(parseDeadLetter)).toMatchObject([
      { topic: 'jobs', offset: 0, group: groupId, attempts: 1, error: { name: 'TypeError', message: 'no' } },
      { offset: 1, attempts: 2, error: { message: 'again' } },
    ])
    expect(
      Object.fromEntries(letters[1]!.headers.map(({ key, value }) => [key, textOf(value)])),
    ).toMatchObject({
      trace: 't',
      '__dlq.errors.offset': '1',
      '__dlq.errors.delivery.count': '2',
      '__dlq.errors.message': 'Error: again',
    })
  })
})
