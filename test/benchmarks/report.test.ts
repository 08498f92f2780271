import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { keyedPlot } from '../../benchmarks/peers/keyed-plot.ts'
import { CONTENDERS, type ContenderName, type ScenarioName } from '../../benchmarks/peers/plan.ts'
import { keyedResults, type Result, type Sample } from '../../benchmarks/peers/results.ts'
import { mainChart } from '../../benchmarks/report/main-results.ts'
import { publish } from '../../benchmarks/report/publish.ts'
import { BENCHMARKS_DIRECTORY, saveRuns } from '../../benchmarks/report/saved-runs.ts'

const PAGES = [
  'README.md',
  'peers-ahead.md',
  'peers/README.md',
  'queues/README.md',
  'keys/README.md',
  'kafka/README.md',
  'round-trips/README.md',
  'scale/README.md',
]
const CONDITIONS = { commit: 'abc', cores: 2, versions: ['Node 24.0.0'] }

function result(scenario: ScenarioName, contender: ContenderName, ...turns: Partial<Sample>[]): Result {
  const samples = turns.map((turn) => ({
    seconds: 20,
    recordsPerSecond: 100,
    serverSeconds: 2,
    clientSeconds: 1,
    ...turn,
  }))
  return { scenario, contender, title: CONTENDERS[contender].title, samples, problem: null }
}

function copyOf(paths: readonly string[]): string {
  const directory = mkdtempSync(join(tmpdir(), 'vltava-report-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  for (const path of paths.filter((one) => existsSync(join(BENCHMARKS_DIRECTORY, one))))
    cpSync(join(BENCHMARKS_DIRECTORY, path), join(directory, path), { recursive: true })
  return directory
}

/** Without the padding of its tables. */
function sectionOf(directory: string, page: string): string {
  return readFileSync(join(directory, page), 'utf8')
    .split('generated: ')[1]!
    .replace(/ *\| */g, '|')
}

/** Saves the results, and returns the main results and those in which a peer is ahead. */
function summaryAfter(results: readonly Result[], directory = copyOf(PAGES), commit = 'abc'): string {
  for (const { scenario } of results)
    saveRuns(directory, 'peers', {
      [scenario]: { ...CONDITIONS, commit, results: results.filter((one) => one.scenario === scenario) },
    })
  publish(directory)
  return sectionOf(directory, 'README.md') + sectionOf(directory, 'peers-ahead.md')
}

describe('the published figures', () => {
  it('the pages of the repository -> are what the saved results give', () => {
    const directory = copyOf([...PAGES, 'results'])
    publish(directory)
    for (const page of [...PAGES, 'main-results.svg'])
      expect(readFileSync(join(BENCHMARKS_DIRECTORY, page), 'utf8'), 'npm run bench -- --rewrite').toBe(
        readFileSync(join(directory, page), 'utf8'),
      )
  })

  it('a headline -> the ratio of medians, rounded against Vltava, with the ranges', () => {
    const summary = summaryAfter([
      result('produce', 'vltava', ...[900, 1, 199.9].map((recordsPerSecond) => ({ recordsPerSecond }))),
      result('produce', 'kafka', {}, {}),
    ])
    expect(summary).toContain('|produce 100 B|200/s (1 to 900)|100/s (100 to 100) for Kafka|1.99|')
  })

  it('a Kafka that was compiling in one turn -> on no page and in no plot', () => {
    const directory = copyOf(PAGES)
    const own = { unit: '/s', samples: [7] } as const
    const cold = (title: string) => ({ title, unit: '/s', samples: [9], compilingShare: 0.5 }) as const
    const results = [
      { measure: 'jobs', own, peer: cold('Kafka') },
      { measure: 'jobs', own, peer: cold('Kafka, tuned') },
      { measure: 'its Java client', own: cold('Vltava'), peer: cold('Kafka') },
    ]
    saveRuns(directory, 'queues', { java: { ...CONDITIONS, results } })
    const summary = summaryAfter(
      [
        result('produce', 'vltava', {}),
        result(
          'produce',
          'kafkajs',
          { compilingShare: 0.02 },
          { compilingShare: 0.1, recordsPerSecond: 900 },
        ),
        result('produce', 'kafka-default', { compilingShare: 0.0999, seconds: 9.99 }),
      ],
      directory,
    )
    const details = sectionOf(directory, 'peers/README.md')
    expect(details).toContain('no fsync|100/s|1.00|1 × 9.9 s, short|9.9 %|')
    expect(details + summary).not.toMatch(/\|kafkajs|\|jobs/)
    expect(readFileSync(join(directory, 'peers/plots/produce.svg'), 'utf8')).not.toContain('kafkajs')
    expect(sectionOf(directory, 'queues/README.md')).toMatch(/-\|\n\|jobs\|7\/s\|1\|\n\n/)
  })

  it("the chart -> half of a peer's rate and twice its rate are bars of equal length, on both sides of the axis", () => {
    const series = (...samples: number[]) => ({ title: 'Kafka', unit: '/s', samples }) as const
    const chart = mainChart([
      { measure: 'slower', own: series(50), peer: series(100) },
      { measure: 'faster', own: series(100, 200, 400), peer: series(100) },
    ])
    expect(chart.match(/(?<=<rect x=)\S+ \S+ \S+/g)).toEqual([
      '"633" y="66" width="42"',
      '"675" y="90" width="42"',
    ])
    expect(chart).toContain('M675 98H759')
  })

  it.each([
    ['the median', { p50Ms: 1 }, '|1 ms|0.50|'],
    ['the p99', { p99Ms: 1 }, '|2.00|p99 0.25|'],
    ['the CPU time of its servers', { serverSeconds: 1 }, '|2.00|server CPU 0.50|'],
    ['the CPU time of its client', { clientSeconds: 0.5 }, '|2.00|client CPU 0.50|'],
  ])('a peer that is ahead only in %s -> in the summary, unlike one that is behind', (_, turn, cells) => {
    const summary = summaryAfter([
      result('latency', 'vltava', { p50Ms: 2, p99Ms: 4 }),
      result('latency', 'redis', { p50Ms: 4, p99Ms: 8, ...turn }),
      result('latency', 'nats', { p50Ms: 4, p99Ms: 8 }),
    ])
    expect(summary).toContain(cells)
    expect(summary).not.toContain('NATS')
  })

  it('an overloaded Vltava -> in the summary, without a ratio', () => {
    const own = result('keyed-1', 'vltava', { p50Ms: 1, isOverloaded: true })
    expect(summaryAfter([own, result('keyed-1', 'kafka', { p50Ms: 9 })])).toContain(
      '|≥ 1 ms, overloaded|Kafka|9 ms|1 × 20 s|',
    )
  })

  it("a handler -> against Kafka's loop in a group", () => {
    const own = result('consume-handler', 'vltava', { recordsPerSecond: 200 })
    expect(summaryAfter([own, result('consume-group', 'kafka', {})])).toContain(
      '`consume()`|200/s|100/s for Kafka|2.00|',
    )
  })

  it('round trips -> a line for each measure, with a dash where a peer lacks the operation', () => {
    const directory = copyOf(PAGES)
    const series = (title: string, figure: number) => ({ title, unit: '', samples: [figure] }) as const
    const results = [
      { measure: 'send', own: series('Vltava', 1.2), peer: series('Kafka', 1.6) },
      { measure: 'send', own: series('Vltava', 1.2), peer: series('NATS', 1) },
      { measure: 'append', own: series('Vltava', 1.3), peer: series('NATS', 1.1) },
    ]
    saveRuns(directory, 'round-trips', { send: { ...CONDITIONS, commit: 'def', results } })
    publish(directory)
    for (const text of ['|Vltava|Kafka|NATS|', '|send|1.2|1.6|1|\n|append|1.3|-|1.1|'])
      expect(sectionOf(directory, 'round-trips/README.md')).toContain(text)
  })

  it('partial runs -> they add up, a scenario is replaced whole, and gaps and mixed commits are named', () => {
    const directory = copyOf(PAGES)
    const series = (figure: number) => ({ title: 'BullMQ', unit: ' ms', samples: [figure] }) as const
    saveRuns(directory, 'queues', {
      lone: { ...CONDITIONS, results: [{ measure: 'job', own: series(4), peer: series(2) }] },
    })
    summaryAfter(
      [result('awaited-1', 'vltava', {}), result('produce', 'vltava', {}), result('produce', 'kafka', {})],
      directory,
    )
    const again = [result('produce', 'vltava', { serverSeconds: Number.NaN }), result('produce', 'nats')]
    const summary = summaryAfter(again, directory, 'def')
    expect(summary).toContain('|job|4 ms|BullMQ|2 ms|0.50|')
    const details = sectionOf(directory, 'peers/README.md')
    for (const text of ['|one awaited send', 'different commits of Vltava: def, abc'])
      expect(details).toContain(text)
    expect(details).not.toContain('|Kafka|')
    expect(summary).toMatch(/Not measured: .*`keyed-100`, `produce` \([^)]*NATS/)
    expect(readdirSync(join(directory, 'peers/plots'))).toEqual(['produce.svg'])
    expect(readFileSync(join(directory, 'peers/plots/produce.svg'), 'utf8')).not.toMatch(/NaN|NATS/)
  })

  it('keyed results -> equal factors are equal distances in the plot, overload is marked, and new brokers are left out', () => {
    const steady = { p50Ms: 100, p99Ms: 200 }
    const svg = keyedPlot(
      keyedResults([
        result('first-seconds', 'vltava', steady),
        result('keyed-100', 'kafka', steady, steady, { p50Ms: 5e3, p99Ms: 6e3, isOverloaded: true }),
        result('keyed-1', 'kafka', { p50Ms: 1, p99Ms: 2 }),
        result('keyed-1000', 'kafka', { p50Ms: 1_000, p99Ms: 2_000, isOverloaded: true }),
      ]),
    )
    expect(svg).toContain('points="94,372 309,232 416,162"')
    expect(svg.match(/<circle[^>]*fill="#fff"/g)).toHaveLength(2)
    expect(svg).not.toContain('Vltava')
  })
})
