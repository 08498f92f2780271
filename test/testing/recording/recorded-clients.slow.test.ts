import { describe, expect, it } from 'vitest'
import type { HistoryEvent } from '../../../src/core/history-checker/history.ts'
import { HistoryRecorder } from '../../../src/core/history-checker/history-recorder.ts'
import { RecordedConsumer } from '../../../src/testing/recording/recorded-consumer.ts'
import { RecordedProducer } from '../../../src/testing/recording/recorded-producer.ts'
import { drainPartitions, runFinalReads } from '../../../src/testing/recording/workload.ts'
import { simulate } from '../../../src/testing/scenario/simulate.ts'
import type { Simulation } from '../../../src/testing/scenario/simulation.ts'

function worldOf(sim: Simulation) {
  const { clock, cluster } = sim
  const recorder = new HistoryRecorder()
  const shared = {
    client: sim.client(),
    clock,
    recorder,
    nowMs: () => clock.monotonicMs(),
  }
  return { ...shared, shared, cluster }
}

/** Runs a test on virtual time: the result of a poll depends on what arrives before its timeout. */
function simulated(
  test: (world: ReturnType<typeof worldOf>) => Promise<void>,
  { brokers = 1, replicationFactor = 1 } = {},
): () => Promise<void> {
  // A broker that was killed stays in the in-sync set for as long as a test runs.
  const settings = { 'broker.session.timeout.ms': 60_000, 'broker.disconnect.grace.ms': 60_000 }
  const topics = [{ name: 't', partitions: 2, replicationFactor }]
  return async () => {
    await simulate({ seed: 1, faults: [], brokers, settings, topics }, (sim) => test(worldOf(sim)))
  }
}

/** Without index and time. */
function told(events: readonly HistoryEvent[]): readonly unknown[] {
  return events.map(({ process, type, operation, error }) => [
    process,
    type,
    operation,
    ...(error === undefined ? [] : [error]),
  ])
}

describe('RecordedProducer', () => {
  it(
    'send: one value, and several in one operation -> invoke and ok with the offsets',
    simulated(async ({ recorder, shared }) => {
      const producer = new RecordedProducer(shared)
      expect(await producer.send('t/0', 'a')).toEqual({ type: 'ok', error: null, offsets: [0] })
      expect((await producer.send('t/0', ['b', 'c'])).offsets).toEqual([1, 2])
      const steps = (...offsets: number[]) =>
        ['b', 'c'].map((value, i) => ['send', 't/0', value, ...offsets.slice(i, i + 1)])
      expect(told(recorder.events)).toEqual([
        [0, 'invoke', { f: 'send', steps: [['send', 't/0', 'a']] }],
        [0, 'ok', { f: 'send', steps: [['send', 't/0', 'a', 0]] }],
        [0, 'invoke', { f: 'send', steps: steps() }],
        [0, 'ok', { f: 'send', steps: steps(1, 2) }],
      ])
    }),
  )

  it(
    'CHK-0: a definite error -> fail, and the process goes on',
    simulated(async ({ recorder, shared }) => {
      const producer = new RecordedProducer({ ...shared, producer: { maxRequestBytes: 1_024 } })
      const { type, error } = await producer.send('t/0', 'x'.repeat(2_000))
      expect([type, error?.code]).toEqual(['fail', 'RECORD_TOO_LARGE'])
      expect(recorder.events.at(-1)).toMatchObject({ process: 0, type: 'fail', error: 'RECORD_TOO_LARGE' })
      await producer.send('t/0', 'b')
      expect(recorder.events.at(-1)).toMatchObject({ process: 0, type: 'ok' })
    }),
  )

  it(
    'some values refused, others acknowledged -> info with the offsets that are known, under a new process then',
    simulated(async ({ recorder, shared }) => {
      const producer = new RecordedProducer({ ...shared, producer: { maxRequestBytes: 1_024 } })
      const outcome = await producer.send('t/0', ['a', 'x'.repeat(2_000)])
      expect([outcome.type, outcome.offsets]).toEqual(['info', [0, null]])
      await producer.send('t/0', 'b')
      expect(recorder.events.map(({ process }) => process)).toEqual([0, 0, 1, 1])
    }),
  )

  it(
    'CHK-0: the other replica is gone, so nothing is acknowledged -> info, and a new process',
    simulated(
      async ({ client, cluster, recorder, shared }) => {
        const producer = new RecordedProducer({
          ...shared,
          producer: { deliveryTimeoutMs: 300, requestTimeoutMs: 200 },
        })
        const { leader, replicas } = (await client.admin.describeTopic('t')).partitions[0]!
        const follower = replicas.find((id) => id !== leader)!
        cluster.kill(follower)
        const { type, error } = await producer.send('t/0', 'b')
        expect([type, error?.code, error?.definite]).toEqual(['info', 'DELIVERY_TIMEOUT', false])
        expect(recorder.events.at(-1)).toMatchObject({ process: 0, type: 'info', error: 'DELIVERY_TIMEOUT' })
        expect(producer.process).toBe(1)
      },
      { brokers: 3, replicationFactor: 2 },
    ),
  )

  it(
    'acks 0: no broker answers -> info',
    simulated(async ({ shared }) => {
      const producer = new RecordedProducer({ ...shared, producer: { acks: 0 } })
      expect(await producer.send('t/0', 'a')).toEqual({ type: 'info', error: null, offsets: [null] })
    }),
  )

  it(
    'a closed client -> fail: the record was never sent',
    simulated(async ({ client, shared }) => {
      const producer = new RecordedProducer(shared)
      await client.close()
      const { type, error } = await producer.send('t/0', 'a')
      expect([type, error?.code]).toEqual(['fail', 'CLOSED'])
    }),
  )

  it(
    'crash -> a new process; a key that is none -> refused before anything is recorded',
    simulated(async ({ recorder, shared }) => {
      const producer = new RecordedProducer(shared)
      await producer.crash()
      await producer.send('t/1', 'a')
      expect(recorder.events.map(({ process, type }) => [process, type])).toEqual([
        [0, 'invoke'],
        [0, 'info'],
        [1, 'invoke'],
        [1, 'ok'],
      ])
      await expect(producer.send('t', 'b')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
      expect(recorder.events).toHaveLength(4)
    }),
  )

  it(
    'two sends at once -> refused: a process does one operation at a time',
    simulated(async ({ shared }) => {
      const producer = new RecordedProducer(shared)
      const first = producer.send('t/0', 'a')
      await expect(producer.send('t/0', 'b')).rejects.toThrow('one operation at a time')
      expect((await first).type).toBe('ok')
    }),
  )
})

describe('RecordedConsumer', () => {
  it(
    'assign and poll: records by key, in their order, and positions behind them',
    simulated(async ({ recorder, shared }) => {
      const producer = new RecordedProducer(shared)
      const consumer = new RecordedConsumer(shared)
      await producer.send('t/0', ['a', 'b'])
      await producer.send('t/1', 'c')
      await consumer.assign(['t/0', 't/1'])
      const records = new Map<string, unknown[]>()
      while (consumer.positions.size < 2) {
        const polled = await consumer.poll()
        expect(polled.type).toBe('ok')
        for (const [key, seen] of polled.records) records.set(key, [...(records.get(key) ?? []), ...seen])
      }
      expect(Object.fromEntries(records)).toEqual({
        't/0': [
          [0, 'a'],
          [1, 'b'],
        ],
        't/1': [[0, 'c']],
      })
      expect(consumer.positions).toEqual(
        new Map([
          ['t/0', 2],
          ['t/1', 1],
        ]),
      )
      expect(told(recorder.events.slice(4, 7))).toEqual([
        [1, 'invoke', { f: 'assign', keys: ['t/0', 't/1'] }],
        [1, 'ok', { f: 'assign', keys: ['t/0', 't/1'] }],
        [1, 'invoke', { f: 'poll', steps: [['poll']] }],
      ])
    }),
  )

  it(
    'nothing there -> an empty ok poll after its time; what comes later is not lost',
    simulated(async ({ shared }) => {
      const consumer = new RecordedConsumer(shared)
      await consumer.assign(['t/0'])
      expect(await consumer.poll({ timeoutMs: 20 })).toEqual({ type: 'ok', error: null, records: new Map() })
      await new RecordedProducer(shared).send('t/0', 'a')
      expect((await consumer.poll({ timeoutMs: 10_000 })).records).toEqual(new Map([['t/0', [[0, 'a']]]]))
    }),
  )

  it(
    'recordsMax: the rest of a batch -> comes with the next poll',
    simulated(async ({ shared }) => {
      await new RecordedProducer(shared).send('t/0', ['a', 'b', 'c'])
      const consumer = new RecordedConsumer(shared)
      await consumer.assign(['t/0'])
      const { records } = await consumer.poll({ recordsMax: 2 })
      expect(records.get('t/0')).toEqual([
        [0, 'a'],
        [1, 'b'],
      ])
      expect((await consumer.poll()).records.get('t/0')).toEqual([[2, 'c']])
    }),
  )

  it(
    'assign: from last -> goes on; from the beginning -> starts anew; from the end -> only what comes then',
    simulated(async ({ shared }) => {
      const producer = new RecordedProducer(shared)
      await producer.send('t/0', 'a')
      await producer.send('t/1', 'x')
      const consumer = new RecordedConsumer(shared)
      await consumer.assign(['t/0'])
      await consumer.poll()
      await producer.send('t/0', 'b')
      await consumer.assign(['t/0'])
      expect((await consumer.poll()).records.get('t/0')).toEqual([[1, 'b']])
      await consumer.assign(['t/0'], { from: 'beginning' })
      expect((await consumer.poll({ recordsMax: 1 })).records.get('t/0')).toEqual([[0, 'a']])
      await consumer.assign(['t/1'], { from: 'end' })
      expect((await consumer.poll({ timeoutMs: 50 })).records.size).toBe(0)
      await producer.send('t/1', 'y')
      expect((await consumer.poll({ timeoutMs: 10_000 })).records.get('t/1')).toEqual([[1, 'y']])
    }),
  )

  it(
    'two topics -> both are read, also while one of them is busy',
    simulated(async ({ client, clock, shared }) => {
      await client.admin.createTopic({ name: 'u', partitions: 1 })
      const producer = new RecordedProducer(shared)
      await producer.send(
        't/0',
        Array.from({ length: 50 }, (_, i) => `t${i}`),
      )
      await producer.send('u/0', 'u0')
      const consumer = new RecordedConsumer(shared)
      await consumer.assign(['t/0', 'u/0'])
      await consumer.poll({ recordsMax: 1 })
      // In this virtual time both topics get their records.
      await clock.sleep(500)
      for (let i = 0; i < 2; i++) await consumer.poll({ recordsMax: 1 })
      expect(Object.fromEntries(consumer.positions)).toEqual({ 't/0': 2, 'u/0': 1 })
    }),
  )

  it(
    'a definite error -> fail, after the whole time of the poll, under the same process',
    simulated(async ({ clock, recorder, shared }) => {
      const consumer = new RecordedConsumer(shared)
      await consumer.assign(['t/7'])
      const startMs = clock.monotonicMs()
      const { type, error } = await consumer.poll({ timeoutMs: 300 })
      expect([type, error?.code]).toEqual(['fail', 'UNKNOWN_TOPIC_OR_PARTITION'])
      expect(clock.monotonicMs()).toBeGreaterThanOrEqual(startMs + 300)
      expect(recorder.events.at(-1)).toMatchObject({ type: 'fail', error: 'UNKNOWN_TOPIC_OR_PARTITION' })
      expect(consumer.process).toBe(0)
    }),
  )

  it(
    'a topic that fails beside one with records -> the records come, and the error while there are none',
    simulated(async ({ shared }) => {
      const producer = new RecordedProducer(shared)
      await producer.send('t/0', 'a')
      const consumer = new RecordedConsumer(shared)
      await consumer.assign(['t/0', 'missing/0'])
      expect((await consumer.poll()).records.get('t/0')).toEqual([[0, 'a']])
      let type = 'ok'
      while (type === 'ok') type = (await consumer.poll({ timeoutMs: 1_000 })).type
      expect(type).toBe('fail')
      await producer.send('t/0', 'b')
      expect((await consumer.poll({ timeoutMs: 10_000 })).records.get('t/0')).toEqual([[1, 'b']])
    }),
  )

  it(
    'an indefinite error -> info; the next process assigns the keys again and goes on where it was',
    simulated(async ({ recorder, shared }) => {
      const producer = new RecordedProducer(shared)
      await producer.send('t/0', 'a')
      const broken = { isOn: false }
      const consumer = new RecordedConsumer({
        ...shared,
        codec: {
          encode: (value) => value,
          decode: (bytes) => {
            if (broken.isOn) throw new TypeError('no such value')
            return new TextDecoder().decode(bytes)
          },
        },
      })
      await consumer.assign(['t/0'])
      await consumer.poll()
      await producer.send('t/0', 'b')
      broken.isOn = true
      const { type, error } = await consumer.poll()
      expect([type, error?.code]).toEqual(['info', 'UNKNOWN_SERVER_ERROR'])
      broken.isOn = false
      expect((await consumer.poll()).records.get('t/0')).toEqual([[1, 'b']])
      expect(told(recorder.events.slice(-4, -2))).toEqual([
        [2, 'invoke', { f: 'assign', keys: ['t/0'] }],
        [2, 'ok', { f: 'assign', keys: ['t/0'] }],
      ])
    }),
  )

  it(
    'a closed client -> every poll fails after its time, so that a loop does not spin',
    simulated(async ({ client, clock, shared }) => {
      const consumer = new RecordedConsumer(shared)
      await consumer.assign(['t/0'])
      await client.close()
      const startMs = clock.monotonicMs()
      for (let i = 0; i < 2; i++) {
        const { type, error } = await consumer.poll({ timeoutMs: 30 })
        expect([type, error?.code]).toEqual(['fail', 'CLOSED'])
      }
      expect(clock.monotonicMs() - startMs).toBeGreaterThanOrEqual(60)
    }),
  )
})

describe('finalPhase', () => {
  it(
    'JEP-2: two readers -> both read everything from the beginning, up to the largest offset',
    simulated(async ({ recorder, shared }) => {
      const producer = new RecordedProducer(shared)
      for (let i = 0; i < 10; i++) await producer.send(`t/${i % 2}`, `v${i}`)
      const consumers = [new RecordedConsumer(shared), new RecordedConsumer(shared)]
      const results = await runFinalReads({ ...shared, consumers })
      expect(results.map(({ isComplete }) => isComplete)).toEqual([true, true])
      for (const { positions } of consumers) {
        expect([positions.get('t/0'), positions.get('t/1')]).toEqual([5, 5])
      }
      const phase = recorder.events.findIndex(({ operation }) => operation.f === 'final-phase')
      const after = recorder.events.slice(phase + 2).map(({ operation }) => operation)
      expect(after.filter(({ f }) => f === 'assign')).toHaveLength(4)
      expect(after.find(({ f }) => f === 'assign')).toEqual({
        f: 'assign',
        keys: ['t/0', 't/1'],
        seekToBeginning: true,
      })
    }),
  )

  it(
    'JEP-2: an end beyond what the history shows -> read up to there',
    simulated(async ({ client, recorder, shared }) => {
      await new RecordedProducer(shared).send('t/0', 'a')
      const producer = client.producer()
      await producer.send({ topic: 't', partition: 0, value: 'not in the history' })
      const consumer = new RecordedConsumer(shared)
      const common = { ...shared, consumers: [consumer], keys: ['t/0', 't/1'] } as const
      const [drained] = await runFinalReads({ ...common, ends: new Map([['t/0', 2]]) })
      expect(drained).toEqual({ isComplete: true, laggingPartitions: new Map() })
      expect(consumer.positions).toEqual(new Map([['t/0', 2]]))
      expect(JSON.stringify(recorder.events)).toContain('not in the history')
      const [beyond] = await runFinalReads({
        ...common,
        ends: new Map([['t/0', 3]]),
        timeoutMs: 300,
        pollMs: 100,
      })
      expect(beyond!.laggingPartitions).toEqual(new Map([['t/0', { position: 2, largestOffset: 2 }]]))
    }),
  )

  it(
    'JEP-2: a record that no consumer can read -> starts anew, gives up at the deadline and says what is behind',
    simulated(async ({ clock, recorder, shared }) => {
      await new RecordedProducer(shared).send('t/0', 'a')
      recorder.record({
        process: recorder.newProcess(),
        timeMs: clock.monotonicMs(),
        operation: { f: 'send', steps: [['send', 't/0', 'lost', 7]] },
      })
      const consumer = new RecordedConsumer(shared)
      const result = await drainPartitions(consumer, {
        ...shared,
        timeoutMs: 2_500,
        restartMs: 1_000,
        pollMs: 50,
      })
      expect(result).toEqual({
        isComplete: false,
        laggingPartitions: new Map([['t/0', { position: 1, largestOffset: 7 }]]),
      })
      const crashes = recorder.events.filter(
        ({ operation, type }) => operation.f === 'crash' && type === 'info',
      )
      expect(crashes).toHaveLength(3)
    }),
  )
})
