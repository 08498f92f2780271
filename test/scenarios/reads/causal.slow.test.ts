import { describe, expect, it } from 'vitest'
import type { Consumer } from '../../../src/client/consumer/consumer.ts'
import type { ConsumerOptions } from '../../../src/client/consumer/consumer-options.ts'
import { lines } from '../../support/stage.ts'
import { forged, play, type Scene, take, textOf, topic, valuesOf } from './scene.ts'

function causal(
  { client }: Scene,
  options: Partial<ConsumerOptions> = {},
): { consumer: Consumer; problems: string[] } {
  const problems: string[] = []
  const consumer = client.consumer({
    ...{ topic, from: 'beginning', causal: true, causalWaitMs: 1_000, ...options },
    onProblem: ({ error }) => problems.push(`${error.code} ${error.message}`),
  })
  return { consumer, problems }
}

describe('causal consumers', () => {
  it('an answer that arrives first -> it waits for its question, and health says so', () =>
    play({ partitions: 2 }, async (scene) => {
      const { client, send, sleep } = scene
      const question = await send('question')
      const answerer = client.consumer({ topic, from: 'beginning' })
      for await (const record of answerer) {
        expect(() => answerer.tokenOf({ ...record, topic: 'other' })).toThrow(
          'needs a record of this consumer',
        )
        await send('answer', 1, answerer.tokenOf(record))
        break
      }
      const [header] = (await client.read({ topic, partition: 1 })).records[0]!.headers
      expect([header!.key, new TextDecoder().decode(header!.value!)]).toEqual([
        'vltava-depends-on',
        question.token,
      ])
      const { consumer, problems } = causal(scene)
      consumer.pause([0])
      const taken = take(consumer, 2)
      await sleep(500)
      expect(consumer.health().partitions[1]!.waitsFor).toEqual({ partition: 0, offset: 0 })
      consumer.resume()
      expect([await taken, problems]).toEqual([['question', 'answer'], []])
      for (const options of [{ partitions: [1] }, { from: { 0: 'end', 1: 0 } }] as const) {
        const other = causal(scene, options)
        expect([await take(other.consumer, 1), other.problems]).toEqual([['answer'], []])
      }
    }))

  it.each([
    ['none', 16 << 20],
    ['lz4', 16 << 20],
    ['none', 65_536],
  ] as const)(
    'a chain through the batches of three partitions (%s, buffer %i) -> in order in both loops',
    (compression, maxBufferedBytes) =>
      play({ partitions: 3 }, async (scene) => {
        const all = lines('v', 300)
        const { token } = await scene.send(all[0]!)
        const producer = scene.client.producer({ compression, batchBytes: 15_000 })
        const before = (i: number): string =>
          forged(token, { partition: i % 3, offset: Math.floor(i / 3) + 1 })
        await Promise.all(
          all.slice(1).map((value, i) =>
            producer.send({
              topic,
              partition: (i + 1) % 3,
              value: value.padEnd(600),
              dependsOn: before(i),
            }),
          ),
        )
        const { consumer, problems } = causal(scene, { maxBufferedBytes })
        const [values, ms] = await scene.timed(take(consumer, 100))
        for await (const batch of consumer.batches()) {
          expect(batch.recordsCount).toBe(batch.records.length)
          expect(consumer.health().bufferedBytes).toBeLessThanOrEqual(maxBufferedBytes)
          if (values.push(...valuesOf(batch)) === all.length) break
        }
        expect([values, problems]).toEqual([all, []])
        expect(ms).toBeLessThan(2_000)
      }),
  )

  it('a question behind a backlog, and a slow handler -> no time-out', () =>
    play({ partitions: 2 }, async (scene) => {
      const backlog = lines('b', 5)
      for (const value of backlog) await scene.send(value.padEnd(40_000))
      await scene.send('answer'.padEnd(60_000), 1, (await scene.send('question')).token)
      const { consumer, problems } = causal(scene, { maxBufferedBytes: 65_536 })
      const values: string[] = []
      for await (const record of consumer) {
        if (values.push(textOf(record)) === 7) break
        await scene.sleep(1_500)
      }
      expect([values, problems]).toEqual([[...backlog, 'question', 'answer'], []])
    }))

  it('a question that never comes -> one wait for all its answers, and a report for each', () =>
    play({ partitions: 2 }, async (scene) => {
      const never = forged((await scene.send('a')).token, { offset: 99 })
      for (const value of ['b', 'c', 'd']) await scene.send(value, 1, never)
      const { consumer, problems } = causal(scene)
      const [values, ms] = await scene.timed(take(consumer, 4))
      expect([values, Math.floor(ms / 1_000), consumer.health().unmetDependencies]).toEqual([
        ['a', 'b', 'c', 'd'],
        1,
        3,
      ])
      expect(problems[2]).toMatch(
        /^DEPENDENCY_NOT_MET .*partition 1: the record at offset 2 depends on offset 98 of partition 0, .*1000 ms/,
      )
    }))

  it('questions in a partition that stands still -> one wait; once it moves, answers wait again', () =>
    play({ partitions: 2 }, async (scene) => {
      const questions = [await scene.send('q1'), await scene.send('q2')]
      for (const i of [1, 0, 1]) await scene.send('a', 1, questions[i]!.token)
      const { consumer, problems } = causal(scene)
      consumer.pause([0])
      const [, ms] = await scene.timed(take(consumer, 2))
      consumer.resume()
      expect([Math.floor(ms / 1_000), await take(consumer, 3), problems.length]).toEqual([
        1,
        ['q1', 'q2', 'a'],
        2,
      ])
    }))

  it('a partition that never comes -> one wait as well', () =>
    play({}, async (scene) => {
      const { token } = await scene.send('a')
      for (const partition of [5, 5, 6]) await scene.send('b', 0, forged(token, { partition }))
      const { consumer, problems } = causal(scene)
      const [, ms] = await scene.timed(take(consumer, 4))
      expect([Math.floor(ms / 1_000), problems.length]).toEqual([1, 3])
    }))

  it('cycles, a lost question and an unreadable header -> delivered and reported without a wait', () =>
    play({ partitions: 2 }, async (scene) => {
      const { client, send, lose } = scene
      const { token } = await lose()
      const later = (await send('in its place')).token
      const first = (await send('answer', 1, token)).token
      await send('hen', 0, forged(first, { offset: 2 }))
      await send('egg', 1, forged(later, { offset: 2 }))
      await send('itself', 1, forged(first, { offset: 3 }))
      await client
        .producer()
        .send({ topic, partition: 1, value: 'odd', headers: [{ key: 'vltava-depends-on', value: 'x' }] })
      const { consumer, problems } = causal(scene, { causalWaitMs: 3_600_000 })
      expect(new Set(await take(consumer, 6)).size).toBe(6)
      expect(problems.map((problem) => /lost|cycle|unreadable/.exec(problem)?.[0])).toEqual([
        'lost',
        'cycle',
        'cycle',
        'unreadable',
      ])
    }))

  it('a seek past a waiting record -> the partition goes on', () =>
    play({ partitions: 2 }, async (scene) => {
      await scene.send('b', 1, forged((await scene.send('a')).token, { offset: 99 }))
      await scene.send('c', 1)
      const { consumer, problems } = causal(scene, { causalWaitMs: 3_600_000 })
      const taken = take(consumer, 2)
      await scene.sleep(500)
      consumer.seek(1, 1)
      expect([await taken, problems]).toEqual([['a', 'c'], []])
    }))
})

describe('a seek while the loop takes a batch', () => {
  it('in any turn -> the loop goes on', () =>
    play({}, async ({ client, send, sleep }) => {
      await send('a')
      for (let turns = 0; turns < 6; turns++) {
        const consumer = client.consumer({ topic, from: 'beginning' })
        await consumer.ready()
        await sleep(50)
        const next = consumer.batches().next()
        for (let i = 0; i < turns; i++) await Promise.resolve()
        consumer.seek(0, 0)
        expect(valuesOf((await next).value)).toEqual(['a'])
      }
    }))
})
