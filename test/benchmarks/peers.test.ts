import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { ClientProcess } from '../../benchmarks/peers/client-process.ts'
import { gatheringWriter } from '../../benchmarks/peers/clients/gathering-writer.ts'
import { sendKeyed } from '../../benchmarks/peers/clients/keyed-load.ts'
import type { ClientRequest } from '../../benchmarks/peers/clients/protocol.ts'
import type { Entry } from '../../benchmarks/peers/entry.ts'
import { goalsTable } from '../../benchmarks/peers/goals.ts'
import { keyedPlot } from '../../benchmarks/peers/keyed-plot.ts'
import {
  CONTENDERS,
  type ContenderName,
  type Flags,
  planOf,
  type ScenarioName,
} from '../../benchmarks/peers/plan.ts'
import { Missing, Processes, versionOf } from '../../benchmarks/peers/processes.ts'
import { publish } from '../../benchmarks/peers/publish.ts'
import type { Result, Sample } from '../../benchmarks/peers/results.ts'
import { Rounds } from '../../benchmarks/peers/rounds.ts'
import { keyedTable } from '../../benchmarks/peers/tables.ts'

function result(scenario: ScenarioName, contender: ContenderName, ...turns: Partial<Sample>[]): Result {
  const samples = turns.map((turn) => ({
    recordsPerSecond: 1e5,
    serverSeconds: 2,
    clientSeconds: 1,
    ...turn,
  }))
  return { scenario, contender, title: CONTENDERS[contender].title, samples, problem: null }
}

function rowsOf(...results: Result[]): readonly string[] {
  return goalsTable(results)
    .split('\n')
    .slice(2)
    .map((line) =>
      line
        .split(/ *\| */)
        .slice(3, -1)
        .join('|'),
    )
}

async function turnsOf(flags: Flags): Promise<readonly string[]> {
  const plan = planOf({ small: true, with: 'kafka', rounds: '2', ...flags })
  const turns: string[] = []
  const entries = plan.pairs.map(({ scenario, contender }) => ({
    ...result(scenario, contender),
    turn: async () => {
      turns.push(`${scenario} ${contender}`)
      return result(scenario, contender, {}).samples[0]
    },
  }))
  await new Rounds(entries as unknown as Entry[], plan, () => {}).run()
  return turns
}

function scratch(): Processes {
  const processes = new Processes(tmpdir())
  onTestFinished(() => processes.end())
  return processes
}

describe('the goals beside the peers', () => {
  it('rates and times -> ratios of medians, above 1 where Vltava is ahead; no peer -> not measured', () => {
    const turns = [9e5, 1e3, 199_900].map((recordsPerSecond) => ({ recordsPerSecond, serverSeconds: 1 }))
    expect(
      rowsOf(
        result('produce', 'vltava', ...turns),
        result('produce', 'kafka', {}),
        result('produce', 'kafkajs'),
        result('produce', 'pipeline', {}, { recordsPerSecond: 3e5 }),
      ),
    ).toEqual([
      'Kafka|100 k|200 k|1.99|2.5|missed',
      'Kafka|2 s|1 s|2.00|1.0|met',
      'Kafka|1 s|1 s|1.00||',
      'kafkajs on Kafka|-|200 k|-|8.0|not measured',
      '@platformatic/kafka on Kafka|-|200 k|-|5.0|not measured',
      'stripped pipeline|200 k|200 k|0.99|0.8|met',
    ])
  })

  it('latency -> beside the better setting of Kafka, and judged by itself', () => {
    expect(
      rowsOf(
        result('latency', 'vltava', { p50Ms: 2, p99Ms: 10 }),
        result('latency', 'kafka', { p50Ms: 6, p99Ms: 20 }),
        result('latency', 'kafka-no-linger', { p50Ms: 1, p99Ms: 50 }),
      ),
    ).toEqual(['Kafka, linger.ms=0|1 ms|2 ms|0.50|< 3 ms|met', 'Kafka|20 ms|10 ms|2.00|< 10 ms|missed'])
  })

  it.each([
    [
      'at the goals',
      { p50Ms: 6, p99Ms: 20 },
      ['2 ms|6 ms|3.00 x|≤ 3 x|met', '60 ms|6 ms|10.00|10.0|met', '200 ms|20 ms|10.00|10.0|met'],
    ],
    [
      'just past them',
      { p50Ms: 6.001, p99Ms: 20.001 },
      ['2 ms|6 ms|3.01 x|≤ 3 x|missed', '60 ms|6 ms|9.99|10.0|missed', '200 ms|20 ms|9.99|10.0|missed'],
    ],
    [
      'overloaded',
      { p50Ms: 1, p99Ms: 2, isOverloaded: true },
      [
        '2 ms|≥ 1 ms, overloaded|0.50 x|≤ 3 x|missed',
        '60 ms|≥ 1 ms, overloaded|60.00|10.0|missed',
        '200 ms|≥ 2 ms, overloaded|100.00|10.0|missed',
      ],
    ],
  ])(
    '100 keyed partitions %s -> judged against one partition and against the default of Kafka',
    (_name, turn, rows) => {
      expect(
        rowsOf(
          result('keyed-1', 'vltava', { p50Ms: 2 }),
          result('keyed-100', 'vltava', turn),
          result('keyed-100', 'kafka', { p50Ms: 700, p99Ms: 900 }),
          result('keyed-100', 'kafka-default', { p50Ms: 60, p99Ms: 200 }),
        ).map((row) => row.slice(row.indexOf('|') + 1)),
      ).toEqual(rows)
    },
  )

  it('a second Node -> its own column, against its own time on one partition', () => {
    expect(
      rowsOf(
        result('keyed-1', 'vltava', { p50Ms: 2 }),
        result('keyed-1', 'vltava-second-node', { p50Ms: 1 }),
        result('keyed-1000', 'vltava', { p50Ms: 10 }),
        result('keyed-1000', 'vltava-second-node', { p50Ms: 7 }),
      ),
    ).toEqual(['Vltava, keyed, 1 partition|2 ms|10 ms|5.00 x|≤ 6 x|met|7 ms (7.00 x, missed)'])
  })

  it("a way to read that Kafka lacks -> against Kafka's poll loop", () => {
    const rows = rowsOf(
      result('consume', 'kafka', {}),
      result('consume-cursor', 'vltava', { recordsPerSecond: 2e5 }),
    )
    expect(rows.at(-1)).toBe('Kafka|100 k|200 k|2.00|2.0|met')
  })

  it('keyed results -> equal factors are equal distances in the plot, and overload is marked in plot and table', () => {
    const results = [
      result('keyed-1', 'kafka', { p50Ms: 1, p99Ms: 2 }),
      result(
        'keyed-100',
        'kafka',
        { p50Ms: 100, p99Ms: 200 },
        { p50Ms: 100, p99Ms: 200 },
        { p50Ms: 5e3, p99Ms: 6e3, isOverloaded: true },
      ),
      result('keyed-1000', 'kafka', { p50Ms: 1_000, p99Ms: 2_000, isOverloaded: true }),
    ]
    const svg = keyedPlot(results)
    expect(svg).toContain('points="94,372 309,232 416,162"')
    expect(svg.match(/<circle[^>]*fill="#fff"/g)).toHaveLength(2)
    expect(
      keyedTable(results)
        .split('\n')
        .filter((row) => row.includes('overloaded')),
    ).toEqual([expect.stringMatching(/^\| 1,000 /)])
  })

  it('written twice -> only the table and the plots of the second run', () => {
    const { directory } = scratch()
    const page = (body: string): string =>
      `a\n<!-- generated: peers -->\n${body}<!-- end of generated: peers -->\nb\n`
    writeFileSync(join(directory, 'README.md'), page(''))
    publish(directory, 'first', [result('produce', 'vltava', {})])
    publish(directory, 'second', [
      result('consume', 'vltava', { serverSeconds: Number.NaN }),
      result('consume', 'nats'),
    ])
    expect(readFileSync(join(directory, 'README.md'), 'utf8')).toBe(
      page('\nsecond\n\n![consume 100 B, records of each batch](plots/consume.svg)\n\n'),
    )
    expect(readdirSync(join(directory, 'plots'))).toEqual(['consume.svg'])
    const svg = readFileSync(join(directory, 'plots/consume.svg'), 'utf8')
    expect(svg).toContain('>100 k<')
    expect(svg).not.toMatch(/NaN|NATS/)
  })
})

describe('a run beside the peers', () => {
  it('--small -> only contenders that need no download, and no --write', () => {
    expect(new Set(planOf({ small: true }).pairs.map(({ contender }) => contender))).toEqual(
      new Set(['vltava', 'pipeline']),
    )
    expect(() => planOf({ small: true, write: true })).toThrow('--write')
  })

  it('--node -> Vltava also runs on that binary; no Node there -> refused', () => {
    const { pairs, secondNode } = planOf({ with: 'vltava', scenarios: 'keyed-1', node: process.execPath })
    expect(pairs.map(({ contender }) => contender)).toEqual(['vltava', 'vltava-second-node'])
    expect(secondNode).toEqual({ path: process.execPath, version: process.versions.node })
    expect(() => planOf({ node: 'vltava-no-such-node' })).toThrow('--node: must be the path of a Node binary')
  })

  it("--small -> not Kafka's tool, which needs a download", () => {
    expect(planOf({ small: true }).pairs.map(({ scenario }) => scenario)).not.toContain('consume-perf-test')
  })

  it('two rounds -> all writes before the first read, and turns without a goal only once', async () => {
    expect(await turnsOf({ scenarios: 'consume-group,keyed-1000' })).toEqual([
      ...['vltava', 'kafka', 'kafka-default', 'vltava'].map((contender) => `keyed-1000 ${contender}`),
      ...['vltava', 'kafka', 'kafka', 'vltava'].map((contender) => `consume-group ${contender}`),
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

  it('a server that is absent or too old -> missing', async () => {
    await expect(versionOf('vltava-no-such-server', '1')).rejects.toThrow(Missing)
    await expect(versionOf(process.execPath, '100.1')).rejects.toThrow('install version 100.1 or newer')
    expect(await versionOf(process.execPath, '9.2')).toBe(process.versions.node)
  })

  it.each([
    ['ends', 'console.error("no leader"); process.exit(3)', 60_000, 'ended with 3:\nno leader'],
    ['hangs', 'process.stdin.resume()', 1, 'did not respond to "produce"'],
  ])('a client that %s -> an error that says so', async (_name, script, timeoutMs, message) => {
    const client = new ClientProcess(scratch(), [process.execPath, '-e', script])
    await expect(client.send({ verb: 'produce' } as ClientRequest, timeoutMs)).rejects.toThrow(message)
    expect(client.isUsable).toBe(false)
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
