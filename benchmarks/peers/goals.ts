// The goals, and how a run compares with them.
import { CONTENDERS, type ContenderName, SCENARIOS, type ScenarioName } from './plan.js'
import { isOverloaded, type Measure, medianText, type Result, spreadOf } from './results.js'
import { MEASURE_TITLES, markdown } from './tables.js'

interface Row {
  readonly scenario: ScenarioName
  readonly measure: Measure
  /** The best of them counts. `self` is the same Vltava. */
  readonly peers: readonly ContenderName[] | 'self'
  /** The scenario of the peers, if it is another. */
  readonly peerScenario?: ScenarioName
  /** `ratio` is the least lead over the peer; `factor` is the most that Vltava's time may be, as a multiple of the peer's. */
  readonly goal:
    | { readonly ratio: number }
    | { readonly factor: number }
    | { readonly belowMs: number }
    | null
}

const RATE = { scenario: 'produce', measure: 'recordsPerSecond', peers: ['kafka'] } as const
const LATENCY = { scenario: 'latency', peers: ['kafka', 'kafka-no-linger'] } as const
const SCALING = { measure: 'p50Ms', peers: 'self', peerScenario: 'keyed-1' } as const
const KEYED = { scenario: 'keyed-100', peers: ['kafka-default'] } as const

const ROWS: readonly Row[] = [
  { ...SCALING, scenario: 'keyed-100', goal: { factor: 3 } },
  { ...KEYED, measure: 'p50Ms', goal: { ratio: 10 } },
  { ...KEYED, measure: 'p99Ms', goal: { ratio: 10 } },
  { ...SCALING, scenario: 'keyed-1000', goal: { factor: 6 } },
  { ...RATE, scenario: 'awaited-1', peers: ['pipeline'], goal: { ratio: 1 } },
  { ...RATE, scenario: 'awaited-1', peers: ['kafka-no-linger'], goal: null },
  { ...RATE, scenario: 'awaited-200', peers: ['kafka-no-linger'], goal: null },
  { ...RATE, goal: { ratio: 2.5 } },
  { ...RATE, scenario: 'produce-no-fsync', goal: { ratio: 1.5 } },
  { ...RATE, scenario: 'produce-1k', goal: { ratio: 1.5 } },
  { ...RATE, measure: 'serverSeconds', goal: { ratio: 1 } },
  { ...RATE, measure: 'clientSeconds', goal: null },
  { ...RATE, peers: ['kafkajs'], goal: { ratio: 8 } },
  { ...RATE, peers: ['platformatic'], goal: { ratio: 5 } },
  { ...RATE, peers: ['pipeline'], goal: { ratio: 0.8 } },
  { ...RATE, scenario: 'consume', goal: { ratio: 1.2 } },
  { ...RATE, scenario: 'consume', measure: 'serverSeconds', goal: null },
  { ...RATE, scenario: 'consume-records', peerScenario: 'consume', goal: { ratio: 1.2 } },
  { ...RATE, scenario: 'consume-group', goal: { ratio: 1.2 } },
  { ...RATE, scenario: 'consume-cursor', peerScenario: 'consume', goal: { ratio: 2 } },
  { ...RATE, scenario: 'consume-perf-test', goal: { ratio: 1.1 } },
  { ...LATENCY, measure: 'p50Ms', goal: { belowMs: 3 } },
  { ...LATENCY, measure: 'p99Ms', goal: { belowMs: 10 } },
]

interface Comparison {
  readonly own: Result | undefined
  readonly peer: Result | undefined
  /** Above 1 if Vltava is ahead. */
  readonly lead: number
}

export function goalsTable(results: readonly Result[]): string {
  const rows = ROWS.filter((row) => results.some(({ scenario }) => scenario === row.scenario))
  const second = results.find(({ contender }) => contender === 'vltava-second-node')
  const cellsOf = (row: Row): readonly string[] => {
    const { scenario, measure, peers } = row
    const first = compare(row, 'vltava', results)
    const other = compare(row, 'vltava-second-node', results)
    return [
      SCENARIOS[scenario].title,
      MEASURE_TITLES[measure],
      peers === 'self'
        ? `Vltava, ${SCENARIOS[row.peerScenario!].title}`
        : CONTENDERS[first.peer?.contender ?? peers[0]!].title,
      medianText(first.peer, measure),
      medianText(first.own, measure),
      ratioText(row, first),
      goalText(row),
      verdict(row, first),
      ...(second === undefined ? [] : [otherNodeText(row, other)]),
    ]
  }
  return markdown([
    [
      'Scenario',
      'Measure',
      'Peer',
      'Its figure',
      'Vltava',
      'Ratio',
      'Goal',
      'Result',
      ...(second === undefined ? [] : [second.title]),
    ],
    ...rows.map(cellsOf),
  ])
}

function compare(
  { scenario, measure, peers, peerScenario = scenario }: Row,
  vltava: ContenderName,
  results: readonly Result[],
): Comparison {
  const measured = (name: ScenarioName, contenders: readonly ContenderName[]): readonly Result[] =>
    results.filter(
      (result) =>
        result.scenario === name && contenders.includes(result.contender) && result.samples.length > 0,
    )
  const [own] = measured(scenario, [vltava])
  const comparisons = measured(peerScenario, peers === 'self' ? [vltava] : peers).map((peer) => {
    const quotient =
      own === undefined ? Number.NaN : spreadOf(own, measure).median / spreadOf(peer, measure).median
    return { own, peer, lead: measure === 'recordsPerSecond' ? quotient : 1 / quotient }
  })
  return comparisons.toSorted((a, b) => a.lead - b.lead)[0] ?? { own, peer: undefined, lead: Number.NaN }
}

/** Rounded against Vltava, so that a missed goal never looks met. */
function ratioText({ goal }: Row, { lead }: Comparison): string {
  if (!Number.isFinite(lead)) return '-'
  if (goal !== null && 'factor' in goal) return `${(Math.ceil(100 / lead - 1e-9) / 100).toFixed(2)} x`
  return (Math.floor(lead * 100 + 1e-9) / 100).toFixed(2)
}

function goalText({ goal }: Row): string {
  if (goal === null) return ''
  if ('factor' in goal) return `≤ ${goal.factor} x`
  return 'ratio' in goal ? goal.ratio.toFixed(1) : `< ${goal.belowMs} ms`
}

function verdict({ goal, measure, peers }: Row, { own, peer, lead }: Comparison): string {
  if (goal === null) return ''
  if (own === undefined) return 'not measured'
  // The latency of an overloaded Vltava is a lower bound, which proves no goal.
  if (isOverloaded(own) || (peers === 'self' && peer !== undefined && isOverloaded(peer))) return 'missed'
  if ('belowMs' in goal) return spreadOf(own, measure).median < goal.belowMs ? 'met' : 'missed'
  if (!Number.isFinite(lead)) return 'not measured'
  return lead >= ('ratio' in goal ? goal.ratio : 1 / goal.factor) ? 'met' : 'missed'
}

function otherNodeText(row: Row, comparison: Comparison): string {
  if (comparison.own === undefined) return ''
  const result = [ratioText(row, comparison), verdict(row, comparison)]
    .filter((text) => text !== '')
    .join(', ')
  return `${medianText(comparison.own, row.measure)} (${result})`
}
