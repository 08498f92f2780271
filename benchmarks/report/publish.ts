// Writes the main results, the tables and the plots from the saved runs. It measures nothing.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { comparisonsOf, gapsOf, peersTables } from '../peers/comparisons.js'
import { KEYED_TITLE, keyedPlot } from '../peers/keyed-plot.js'
import { CONTENDERS, SCENARIOS, type ScenarioName } from '../peers/plan.js'
import { plot } from '../peers/plot.js'
import { keyedResults, type Result } from '../peers/results.js'
import { SCALE_TITLE, scaleChart, scaleTable } from '../scale/report.js'
import { isCompiling } from '../warm-up.js'
import { type Comparison, MAIN_TITLE, mainChart, mainTable } from './main-results.js'
import { mayPeerBeAhead, type Row, rowsTable, sideBySideTable, warmRows } from './rows.js'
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
  ['job-ids', 'queues/README.md'],
  ['keys', 'keys/README.md'],
  ['kafka', 'kafka/README.md'],
  ['transactions', 'kafka/README.md'],
] as const
const MAIN_CHART = 'main-results.svg'
const SCALE_CHART = 'capacity.svg'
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
  const ofPeers = peersRuns(directory)
  const results = ofPeers.flatMap((run) => run.results)
  const warm = results.filter(isWarm)
  write('peers/README.md', 'peers', ofPeers, [
    peersTables(warm),
    writePlots(join(directory, 'peers'), warm),
    gapsOf(results),
  ])
  for (const [name, page] of ROW_PAGES) {
    const runs = Object.values(loadRuns(directory, name))
    write(page, name, runs, [rowsTable(warmRows(runs.flatMap((run) => run.results)))])
  }
  const ofRoundTrips = Object.values(loadRuns(directory, 'round-trips'))
  write('round-trips/README.md', 'round-trips', ofRoundTrips, [
    sideBySideTable(ofRoundTrips.flatMap((run) => run.results)),
  ])
  const ofScale = Object.values(loadRuns(directory, 'scale'))
  const scaled = ofScale.flatMap((run) => run.results)
  if (scaled.length > 0) writeFileSync(join(directory, 'scale', SCALE_CHART), scaleChart(scaled))
  write('scale/README.md', 'scale', ofScale, [`![${SCALE_TITLE}](${SCALE_CHART})`, scaleTable(scaled)])
  const losses = comparedRuns(directory, (row): row is Row => mayPeerBeAhead(row))
  write('peers-ahead.md', 'peers-ahead', losses, [
    rowsTable(losses.flatMap((run) => run.results)),
    gapsOf(results),
  ])
  const main = mainRuns(directory)
  const comparisons = main.flatMap((run) => run.results)
  writeFileSync(join(directory, MAIN_CHART), mainChart(comparisons))
  write('README.md', 'summary', main, [`![${MAIN_TITLE}](${MAIN_CHART})`, mainTable(comparisons)])
}

/** The stripped pipeline is a yardstick for developers, and no system that a user could choose. */
export function mainRuns(directory: string): readonly Run<Comparison>[] {
  return comparedRuns(
    directory,
    (row): row is Comparison =>
      row.isHeadline === true && row.peer !== undefined && row.peer.title !== CONTENDERS.pipeline.title,
  )
}

function peersRuns(directory: string): readonly Run<Result>[] {
  const saved = loadRuns(directory, 'peers')
  return Object.keys(SCENARIOS).flatMap((scenario) => saved[scenario] ?? [])
}

/** The runs of all benchmarks that have such rows, each with only these rows. */
function comparedRuns<T extends Row>(directory: string, isWanted: (row: Row) => row is T): readonly Run<T>[] {
  const ofPeers = peersRuns(directory)
  const warm = ofPeers.flatMap((run) => run.results).filter(isWarm)
  const runs = [
    ...ofPeers.map((run) => ({ ...run, results: comparisonsOf(warm, run.results) })),
    ...ROW_PAGES.flatMap(([name]) => Object.values(loadRuns(directory, name))),
  ]
  return runs
    .map((run) => ({ ...run, results: warmRows(run.results).filter(isWanted) }))
    .filter(({ results }) => results.length > 0)
}

function isWarm({ samples }: Result): boolean {
  return !samples.some(({ compilingShare }) => isCompiling(compilingShare))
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
