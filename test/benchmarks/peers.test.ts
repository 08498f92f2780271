import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { ClientProcess } from '../../benchmarks/peers/client-process.ts'
import { gatheringWriter } from '../../benchmarks/peers/clients/gathering-writer.ts'
import type { ClientRequest } from '../../benchmarks/peers/clients/protocol.ts'
import { type ContenderName, planOf, type ScenarioName } from '../../benchmarks/peers/plan.ts'
import { Missing, Processes, versionOf } from '../../benchmarks/peers/processes.ts'
import { publish } from '../../benchmarks/peers/publish.ts'
import type { Result, Sample } from '../../benchmarks/peers/results.ts'
import { goalsTable } from '../../benchmarks/peers/tables.ts'

function result(scenario: ScenarioName, contender: ContenderName, ...turns: Partial<Sample>[]): Result {
  const samples = turns.map((turn) => ({
    recordsPerSecond: 1e5,
    serverSeconds: 2,
    clientSeconds: 1,
    ...turn,
  }))
  return { scenario, contender, samples, problem: null }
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
      'Kafka|100 k|200 k|1.99|2.0|missed',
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
      page('\nsecond\n\n![consume 100 B, warm](plots/consume.svg)\n\n'),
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
