import { expect, it, onTestFinished, vi } from 'vitest'
import { ConsumerFetch } from '../../../src/broker/fetch/consumer-fetch.ts'
import { play, textOf, topic } from './scene.ts'

it('an idle member -> no more fetches, yet a large record, a seek and a new leader take effect at once', () =>
  play({}, async ({ client, stage, send, sleep, leader }) => {
    const fetches = vi.spyOn(ConsumerFetch.prototype, 'handle')
    onTestFinished(() => fetches.mockRestore())
    const consumer = client.consumer({ group: 'g', topics: [topic], from: 'beginning' })
    const values: string[] = []
    const running = consumer.run((record) => values.push(textOf(record)))
    await sleep(3_000)
    fetches.mockClear()
    await sleep(10_000)
    expect(fetches.mock.calls.length).toBe(0)
    const changes = [
      () => send('a'.padEnd(900_000)),
      () => Promise.resolve(consumer.seek({ topic, partition: 0 }, 0)),
      () => {
        stage.node(leader).kill()
        return send('b')
      },
    ]
    for (const [i, change] of changes.entries()) {
      await change()
      await sleep(300)
      expect(values).toEqual(['a', 'a', 'b'].slice(0, i + 1))
      await sleep(2_000)
    }
    await Promise.all([consumer.close(), running])
  }))
