// Writes the summary, the tables and the plots from the saved runs. It measures nothing.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { comparisonsOf, gapsOf, peersTables } from '../peers/comparisons.js'
import { KEYED_TITLE, keyedPlot } from '../peers/keyed-plot.js'
import { SCENARIOS, type ScenarioName } from '../peers/plan.js'
import { plot } from '../peers/plot.js'
import { keyedResults, type Result } from '../peers/results.js'
import { mayPeerBeAhead, type Row, rowsTable, sideBySideTable } from './rows.js'
import {
  BENCHMARKS_DIRECTORY,
  conditionsText,
  currentConditions,
  loadRuns,
  type ResultTypes,
  type Run,
  saveRuns,
} from './saved-runs.js'

/** The scenarios with many contenders. */
const BAR_PLOTS: readonly ScenarioName[] = ['produce', 'produce-no-fsync', 'produce-1k', 'consume', 'latency']
const ROW_PAGES = [
  ['queues', 'queues/README.md'],
  ['keys', 'keys/README.md'],
  ['kafka', 'kafka/README.md'],
  ['transactions', 'kafka/README.md'],
] as const
const ROUND_TRIPS_TITLE = '**[Round trips](round-trips/README.md)**: fewer are better. Only Vltava fsyncs.'
const NO_RESULTS = 'No results are saved. Run the benchmark with `--write` to fill in this table.'

/** What `--write` does after each scenario. */
export function saveScenario<Name extends keyof ResultTypes>(
  name: Name,
  scenario: string,
  results: readonly ResultTypes[Name][],
  peerVersions: Iterable<string>,
): void {
  if (results.length === 0) return
  saveRuns(BENCHMARKS_DIRECTORY, name, { [scenario]: { ...currentConditions(peerVersions), results } })
  publish()
}

/** The text that a run prints at its end. */
export function rowsReport(rows: readonly Row[], peerVersions: Iterable<string>): string {
  return `\n${rowsTable(rows)}\n\n${conditionsText([currentConditions(peerVersions)])}\n`
}

export function publish(directory: string = BENCHMARKS_DIRECTORY): void {
  const write = (page: string, name: string, runs: readonly Run<unknown>[], parts: readonly string[]): void =>
    writeSection(
      join(directory, page),
      name,
      runs.length === 0 ? NO_RESULTS : [...parts, conditionsText(runs)].filter(Boolean).join('\n\n'),
    )
  const saved = loadRuns(directory, 'peers')
  const ofPeers = Object.keys(SCENARIOS).flatMap((scenario) => saved[scenario] ?? [])
  const results = ofPeers.flatMap((run) => run.results)
  const gaps = gapsOf(results)
  write('peers/README.md', 'peers', ofPeers, [
    peersTables(results),
    writePlots(join(directory, 'peers'), results),
    gaps,
  ])
  const ofOthers = ROW_PAGES.flatMap(([name, page]) => {
    const runs = Object.values(loadRuns(directory, name))
    write(page, name, runs, [rowsTable(runs.flatMap((run) => run.results))])
    return runs
  })
  const ofIds = Object.values(loadRuns(directory, 'job-ids'))
  write('queues/README.md', 'job-ids', ofIds, [rowsTable(ofIds.flatMap((run) => run.results))])
  const rows = [...comparisonsOf(results), ...ofOthers.flatMap((run) => run.results)]
  const ofRoundTrips = Object.values(loadRuns(directory, 'round-trips'))
  const roundTrips = ofRoundTrips.flatMap((run) => run.results)
  write('round-trips/README.md', 'round-trips', ofRoundTrips, [rowsTable(roundTrips)])
  write(
    'README.md',
    'summary',
    [...ofPeers, ...ofOthers, ...ofRoundTrips],
    [...summaryOf(rows, roundTrips), gaps],
  )
}

function summaryOf(rows: readonly Row[], roundTrips: readonly Row[]): readonly string[] {
  const table = (title: string, some: readonly Row[]): readonly string[] =>
    some.length === 0 ? [] : [title, rowsTable(some, { hasRanges: false })]
  const headlines = rows.filter((row) => row.isHeadline)
  const losses = rows.filter((row) => !row.isHeadline && mayPeerBeAhead(row))
  return [
    ...table('**Main results**', headlines),
    ...(roundTrips.length === 0 ? [] : [ROUND_TRIPS_TITLE, sideBySideTable(roundTrips)]),
    ...table('**Every other result in which a peer is ahead**', losses),
  ]
}

export function writeSection(page: string, name: string, text: string): void {
  const section = new RegExp(
    `(?<=<!-- generated: ${name} -->\n).*(?=<!-- end of generated: ${name} -->)`,
    's',
  )
  const before = readFileSync(page, 'utf8')
  if (!section.test(before)) throw new Error(`${page} has no generated section "${name}"`)
  writeFileSync(
    page,
    before.replace(section, () => `\n${text}\n\n`),
  )
}

/** @returns the lines that show them. */
function writePlots(directory: string, results: readonly Result[]): string {
  mkdirSync(join(directory, 'plots'), { recursive: true })
  const images: string[] = []
  const replace = (name: string, title: string, draw: (() => string) | null): void => {
    const file = `plots/${name}.svg`
    rmSync(join(directory, file), { force: true })
    if (draw === null) return
    writeFileSync(join(directory, file), draw())
    images.push(`![${title}](${file})`)
  }
  const keyed = keyedResults(results)
  replace('keyed', KEYED_TITLE, keyed.length === 0 ? null : () => keyedPlot(keyed))
  for (const scenario of BAR_PLOTS) {
    const measured = results.filter((result) => result.scenario === scenario && result.samples.length > 0)
    replace(
      scenario,
      SCENARIOS[scenario].title,
      measured.length === 0 ? null : () => plot(scenario, measured),
    )
  }
  return images.join('\n')
}
