// Compares Vltava with every peer of a scenario, in every measure. Nothing selects the rows, so none can be forgotten.
import { leadOver, type Row, rowsTable, type Series, seriesOfTurns, type Unit } from '../report/rows.js'
import { CONTENDERS, familyOf, hasFixedRate, isHeadline, SCENARIOS, type Scenario } from './plan.js'
import { isOverloaded, type Measure, type Result } from './results.js'
import { figuresTable, MEASURE_TITLES } from './tables.js'

const UNITS: Readonly<Record<Measure, Unit>> = {
  recordsPerSecond: '/s',
  serverSeconds: ' s',
  clientSeconds: ' s',
  p50Ms: ' ms',
  p99Ms: ' ms',
}
const OTHER_MEASURES = ['p50Ms', 'p99Ms', 'serverSeconds', 'clientSeconds'] as const

/** @param selected the results that get rows. Their peers can be in another scenario of the same family. */
export function comparisonsOf(results: readonly Result[], selected = results): readonly Row[] {
  const measured = results.filter(({ samples }) => samples.length > 0)
  return measured
    .filter((own) => own.contender === 'vltava' && selected.includes(own))
    .flatMap((own) => rowsOf(own, measured))
}

export function peersTables(results: readonly Result[]): string {
  return [
    rowsTable(comparisonsOf(results)),
    'CPU time is for a million records.',
    figuresTable(results),
  ].join('\n\n')
}

/** Names what has no result, because a peer may be ahead there too. */
export function gapsOf(results: readonly Result[]): string {
  const gaps = Object.entries<Scenario>(SCENARIOS).flatMap(([name, { contenders }]) => {
    const measured = results.filter(({ scenario, samples }) => scenario === name && samples.length > 0)
    if (measured.length === 0) return [`\`${name}\``]
    const titles = contenders
      .filter((one) => one !== 'vltava-second-node' && !measured.some(({ contender }) => contender === one))
      .map((one) => CONTENDERS[one].title)
    return titles.length === 0 ? [] : [`\`${name}\` (${titles.join('; ')})`]
  })
  return [
    ...(gaps.length === 0 ? [] : [`Not measured: ${gaps.join(', ')}.`]),
    ...results.flatMap(({ problem, title, scenario }) =>
      problem === 'failed' ? [`${title} failed in \`${scenario}\`.`] : [],
    ),
  ].join('\n')
}

function rowsOf(own: Result, measured: readonly Result[]): readonly Row[] {
  const { title, isCold } = SCENARIOS[own.scenario]
  const soleRow = (measure: Measure): Row => ({
    measure: measure === 'recordsPerSecond' ? title : `${title}: ${MEASURE_TITLES[measure]}`,
    own: seriesOf(own, measure),
    isHeadline: isHeadline(own),
  })
  if (isCold) return [soleRow('p50Ms'), soleRow('p99Ms')]
  const main = hasFixedRate(own.scenario) ? 'p50Ms' : 'recordsPerSecond'
  const peers = measured.filter(
    ({ scenario, contender }) => scenario === familyOf(own.scenario) && !contender.startsWith('vltava'),
  )
  if (peers.length === 0) return [soleRow(main)]
  return peers.map((peer) => ({
    ...soleRow(main),
    peer: seriesOf(peer, main),
    isHeadline: isHeadline(own) && isHeadline(peer),
    otherRatios: Object.fromEntries(
      OTHER_MEASURES.filter((measure) => measure !== main).map((measure) => [
        MEASURE_TITLES[measure],
        leadOver(seriesOf(own, measure), seriesOf(peer, measure)),
      ]),
    ),
  }))
}

function seriesOf(result: Result, measure: Measure): Series {
  const turns = result.samples.map((sample) => ({ ...sample, figure: sample[measure] ?? Number.NaN }))
  return { ...seriesOfTurns(result.title, UNITS[measure], turns), isOverloaded: isOverloaded(result) }
}
