import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Link } from '../../benchmarks/link.ts'
import { gatheringSender, gatheringWriter } from '../../benchmarks/peers/clients/gathering-writer.ts'
import { sendKeyed } from '../../benchmarks/peers/clients/keyed-load.ts'
import type { Entry } from '../../benchmarks/peers/entry.ts'
import { type Flags, paceOf, planOf } from '../../benchmarks/peers/plan.ts'
import { heatsOf, Rounds } from '../../benchmarks/peers/rounds.ts'

/** @param kafkaShares the compile shares of Kafka's turns; an error fails the turn */
async function stepsOf(flags: Flags, kafkaShares: (number | Error)[]): Promise<readonly string[]> {
  const plan = planOf({ with: 'kafka', rounds: '2', ...flags })
  const steps: string[] = []
  const entries = plan.pairs.map((pair) => ({
    ...pair,
    samples: [],
    problem: null,
    open: async () => {},
    close: async () => {},
    turn: async (turnMs: number) => {
      steps.push(`${pair.contender} ${turnMs / 1_000}`)
      const compilingShare = pair.contender === 'vltava' ? undefined : kafkaShares.shift()
      if (compilingShare instanceof Error) throw compilingShare
      return { compilingShare }
    },
  }))
  await new Rounds(entries as unknown as Entry[], plan, () => {}).run(() =>
    steps.push(`save ${entries.map(({ samples }) => samples.length).join()}`),
  )
  return steps
}

describe('a run beside the peers', () => {
  it('--small -> only contenders that need no download, and no --write', () => {
    expect(new Set(planOf({ small: true }).pairs.map(({ contender }) => contender))).toEqual(
      new Set(['vltava', 'pipeline']),
    )
    expect(() => planOf({ small: true, write: true })).toThrow('--write')
  })

  it("--small -> not Kafka's tool, which needs a download", () => {
    expect(planOf({ small: true }).pairs.map(({ scenario }) => scenario)).not.toContain('consume-perf-test')
  })

  it('--write -> refused below Node 24', () => {
    expect(() => paceOf({ write: true }, '22.22.0')).toThrow('need Node 24 or newer, but this is 22.22.0')
    expect(paceOf({ write: true }, '24.0.0').write).toBe(true)
    expect(paceOf({}, '20.19.0').write).toBe(false)
  })

  it('a headline -> Kafka warms up until it is calm, long turns alternate, and each heat is saved', async () => {
    expect(await stepsOf({ scenarios: 'keyed-100' }, [0.5, 0.05, 0.2, 0.09, 0.08])).toEqual([
      ...Array(5).fill('kafka-default 5'),
      ...Array(3).fill('vltava 5'),
      ...['vltava 10', 'kafka-default 10', 'kafka-default 10', 'vltava 10', 'save 2,2,0'],
      ...['kafka 3', 'kafka 3', 'kafka 3', 'save 2,2,2'],
    ])
  })

  it.each([
    ['compiles again in a long turn -> the turn is repeated', [0.2], 3],
    ['never settles again -> four attempts for each turn', Array(8).fill(0.2), 8],
  ])('a warm Kafka that %s', async (_, shares, turns) => {
    const steps = await stepsOf({ scenarios: 'keyed-100' }, [0, 0, 0, ...shares])
    expect(steps.filter((step) => step === 'kafka-default 10')).toHaveLength(turns)
    expect(steps).toContain('save 2,2,0')
  })

  it('the first seconds -> no warm-up', async () => {
    expect(await stepsOf({ scenarios: 'first-seconds' }, [])).toEqual(['vltava 10', 'vltava 10', 'save 2'])
  })

  it('a peer that fails -> the others are still measured', async () => {
    expect((await stepsOf({ scenarios: 'keyed-100' }, [0.5, new Error('gone')])).at(-1)).toBe('save 2,0,2')
  })

  it("heats -> headlines first, a way to read with its peer, and Kafka's settings apart", () => {
    const { pairs } = planOf({ with: 'kafka', scenarios: 'latency,consume-handler' })
    expect(heatsOf(pairs).map((heat) => heat.map((pair) => `${pair.scenario} ${pair.contender}`))).toEqual([
      [
        'consume-group vltava',
        'consume-group kafka',
        'consume-handler vltava',
        'consume-batch-handler vltava',
      ],
      ['consume-run vltava'],
      ['latency vltava', 'latency kafka-default-no-linger'],
      ['latency kafka-default'],
    ])
  })

  it('keyed records that a stalled system never accepts -> the turn ends at its deadline, and they count', async () => {
    const deadline = new AbortController()
    const keys: string[] = []
    let isAborted = false
    const writer = {
      enqueue: (key: string, _value: Buffer, onAcknowledged: () => void) => {
        if (keys.length === 3) return false
        if (keys.push(key) <= 2) onAcknowledged()
        return true
      },
      writable: () => new Promise<void>(() => deadline.abort()),
      flush: async () => {},
      abort: async () => {
        isAborted = true
      },
    }
    const response = await sendKeyed(
      writer,
      { records: 10, leadInRecords: 2, rate: 1e9, sizeBytes: 100 },
      deadline.signal,
    )
    expect({ keys, isAborted, records: response.records }).toEqual({
      keys: ['k0', 'k1', 'k2'],
      isAborted: true,
      records: 2,
    })
    expect(response.p50Ms).toBeCloseTo(response.elapsedMs)
  })

  it('an unknown peer -> refused with the known ones', () => {
    expect(() => planOf({ with: 'kafka,pulsar' })).toThrow(/--with: must be some of .*nats, redis/)
  })

  it('a sender that gathers: messages during a call -> they share the next one, in order', async () => {
    const calls: number[][] = []
    await new Promise<void>((resolve) => {
      const send = gatheringSender<number>(async (messages) => {
        if (calls.push(messages) === 2) return resolve()
        send(3)
        await new Promise(setImmediate)
        send(4)
      })
      send(1)
      send(2)
    })
    expect(calls).toEqual([
      [1, 2],
      [3, 4],
    ])
  })

  it('a link whose delay shrinks -> the bytes keep their order, and arrive before the end', async () => {
    const link = new Link(40)
    const sent = Buffer.from(Uint32Array.from({ length: 100_000 }, (_, i) => i).buffer)
    const server = createServer((socket) => socket.end(sent)).listen(0, '127.0.0.1')
    onTestFinished(() => {
      link.close()
      server.close()
    })
    const delaysMs = [40, 40, 10, 10]
    vi.spyOn(link, 'roundTripMs', 'get').mockImplementation(() => delaysMs.shift() ?? 0)
    await once(server, 'listening')
    const [port] = await link.proxy([(server.address() as AddressInfo).port])
    expect(Buffer.concat(await connect(port!, '127.0.0.1').toArray()).equals(sent)).toBe(true)
  })

  it('a writer that gathers: more batches than fit in flight -> ends only when all are acknowledged', async () => {
    const acknowledged: Buffer[] = []
    const writer = gatheringWriter({ inFlight: 1, recordsMax: 3 }, async (_partition, batch) => {
      await new Promise(setImmediate)
      acknowledged.push(...batch)
    })
    const values = Array.from({ length: 100 }, (_, i) => Buffer.of(i))
    await writer.write(values)
    await writer.end()
    expect(acknowledged).toEqual(values)
  })
})
