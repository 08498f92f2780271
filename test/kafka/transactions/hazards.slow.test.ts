import { afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { TransactionVerifier } from '../../../src/broker/coordinator-runtime/transaction-verifier.ts'
import { ERRORS, type ErrorName, VltavaError } from '../../../src/model/errors.ts'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { PARTITIONS, VirtualKafka } from './virtual-kafka.ts'

const OUTCOMES = ['commit', 'abort'] as const

describe('late and repeated requests', () => {
  const kafka = new VirtualKafka()
  beforeAll(() => kafka.start())
  beforeEach(() => kafka.nextTopic())
  afterEach(() => {
    vi.restoreAllMocks()
    expect(kafka.stage.failures).toEqual([])
  })

  describe.each(OUTCOMES)('after a transaction ended with %s', (outcome) => {
    const first = outcome === 'commit' ? ['first'] : []

    it.each([
      [1, 120],
      [2, 47],
    ] as const)(
      'TX-01: protocol %i: a late batch -> %i, and no transaction hangs',
      async (protocol, errorCode) => {
        const producer = await kafka.producer(protocol)
        await producer.write('first')
        const delayed = producer.snapshot()
        await producer.end(outcome)
        await kafka.stage.pass(100)
        for (const partition of [0, 1]) expect(await delayed.send('late', { partition })).toBe(errorCode)
        expect([await kafka.read(0), await kafka.read(1)]).toEqual([first, []])
      },
    )

    it.each([
      [1, 'the connection closed'],
      [2, 90],
    ] as const)(
      'TX-04: protocol %i: its first EndTxn arrives in the next transaction -> %s, and that one stays whole',
      async (protocol, result) => {
        const producer = await kafka.producer(protocol)
        await producer.write('first', PARTITIONS)
        const delayed = producer.snapshot()
        producer.coordinator = kafka.connect()
        await producer.end(outcome)
        await producer.write('second', [0])
        expect(await delayed.end(outcome).catch((error: Error) => error.message)).toBe(result)
        await producer.write('second', [1, 2])
        expect(await producer.end(outcome === 'commit' ? 'abort' : 'commit')).toBe(0)
        await kafka.expectEverywhere(outcome === 'commit' ? ['first'] : ['second'])
      },
    )
  })

  it("TX-04: a fenced producer's requests on a newer connection -> the live producer keeps its own", async () => {
    const zombie = await kafka.producer(1)
    const producer = await kafka.producer(1)
    for (const value of ['first', 'second']) {
      await producer.write(value)
      zombie.coordinator = kafka.connect()
      expect([await zombie.end('abort'), await producer.end('commit')]).toEqual([90, 0])
    }
  })

  it.each([
    [1, 19],
    [2, 51],
  ] as const)(
    'TX-03: protocol %i: five batches in flight, and the first verification fails -> %i, and their retries are stored in order',
    async (protocol, errorCode) => {
      const producer = await kafka.producer(protocol)
      const stored: string[] = []
      // The leader does not know the producer in the first transaction, and knows it in the second.
      for (const round of [0, 1]) {
        if (protocol === 1) await producer.addPartitions([0])
        const firstSequence = protocol === 1 ? stored.length : 0
        const values = [0, 1, 2, 3, 4].map((i) => `${round}.${i}`)
        const sendAll = () =>
          kafka.run(() =>
            Promise.all(values.map((value, i) => producer.send(value, { sequence: firstSequence + i }))),
          )
        vi.spyOn(TransactionVerifier.prototype, 'verify').mockRejectedValueOnce(
          new VltavaError('CONCURRENT_TRANSACTIONS'),
        )
        const [head, ...rest] = await sendAll()
        expect(head).toBe(errorCode)
        for (const code of rest) expect([errorCode, 45]).toContain(code)
        // This batch was sent before the client saw the errors. Its verification succeeds.
        expect(await producer.send('overtaking', { sequence: firstSequence + 5 })).toBe(45)
        expect(await sendAll()).toEqual([0, 0, 0, 0, 0])
        await producer.end('commit')
        stored.push(...values)
        expect(await kafka.read()).toEqual(stored)
      }
    },
  )

  it.each([
    [1, false],
    [1, true],
    [2, false],
    [2, true],
  ] as const)(
    'TX-12: begun under protocol %i, committed already: %s -> EndTxn 4 from older and newer connections commits',
    async (protocol, isCommitted) => {
      const older = kafka.connect()
      await kafka.stage.pass(10)
      const producer = await kafka.producer(protocol)
      await producer.write('checkpoint', PARTITIONS)
      const resumed = producer.snapshot()
      if (isCommitted) await producer.end('commit')
      for (const connection of [isCommitted ? kafka.connect() : older, kafka.connect()]) {
        resumed.coordinator = connection
        expect(await resumed.end('commit', 4)).toBe(0)
      }
      expect(await resumed.end('abort', 4)).toBe(48)
      await kafka.expectEverywhere(['checkpoint'])
    },
  )

  it('TX-13: any error inside EndTxn -> a refusal by the state machine, or a code on which clients ask again', async () => {
    const producer = await kafka.producer(2)
    const end = vi.spyOn(kafka.coordinator.server!.broker!.transactions, 'end')
    for (const [name, { code }] of Object.entries(ERRORS)) {
      if (name === 'INVALID_ARGUMENT' || name === 'PROTOCOL_VIOLATION') continue
      end.mockRejectedValueOnce(new VltavaError(name as ErrorName))
      expect(await producer.end('commit'), name).toBe(
        [14, 16, 42, 47, 48, 49, 51, 90].includes(code) ? code : 15,
      )
    }
    end.mockRejectedValueOnce(new TypeError('a bug'))
    expect(await producer.end('commit')).toBe(15)
  })
})

describe.each([1, 2] as const)('TX-13: protocol %i', (protocol) => {
  const names = (nodes: readonly SimulatedNode[]): string[] => nodes.map(({ name }) => name)

  it.each<[string, (kafka: VirtualKafka) => void]>([
    [
      'the coordinator is cut off',
      ({ stage, coordinator, others }) => stage.network.partition([names([coordinator]), names(others)]),
    ],
    [
      'the acknowledgements of the decision are lost',
      ({ stage, coordinator, others }) => {
        for (const name of names(others)) stage.network.blockOneWay(name, coordinator.name)
      },
    ],
    [
      'both followers are killed',
      ({ others }) => {
        for (const node of others) node.kill()
      },
    ],
    [
      "the coordinator's disk is full",
      ({ coordinator }) => {
        coordinator.disk.faults = { ...HEALTHY_DISK, full: true }
      },
    ],
  ])('%s -> only "ask again" until the commit succeeds, in every partition', async (_, inject) => {
    const kafka = await new VirtualKafka().start()
    const { stage } = kafka
    const producer = await kafka.producer(protocol)
    await producer.write('once', PARTITIONS)
    const commit = () => producer.snapshot().end('commit')
    inject(kafka)
    for (const code of [await commit(), await commit()]) expect([0, 14, 15, 16, 51]).toContain(code)
    stage.network.heal()
    for (const node of stage.nodes) {
      node.disk.faults = HEALTHY_DISK
      if (node.server === null) node.start()
    }
    await stage.pass(10_000)
    producer.coordinator = kafka.connect()
    expect(await commit()).toBe(0)
    await kafka.expectEverywhere(['once'])
    expect(stage.failures).toEqual([])
  })
})
