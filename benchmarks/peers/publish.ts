// Writes the table of goals into the README of the benchmarks, and the plots beside it.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { KEYED_TITLE, keyedPlot } from './keyed-plot.js'
import { SCENARIOS, type ScenarioName } from './plan.js'
import { plot } from './plot.js'
import { keyedResults, type Result } from './results.js'

/** The scenarios with more contenders than the table of goals shows. */
const BAR_PLOTS: readonly ScenarioName[] = ['produce', 'produce-no-fsync', 'produce-1k', 'consume', 'latency']

/** Replaces everything of an earlier run, so that the page never mixes two. */
export function publish(directory: string, summary: string, results: readonly Result[]): void {
  writeSection(join(directory, 'README.md'), 'peers', () => `${summary}\n\n${writePlots(directory, results)}`)
}

/** @param text is called only if the page has the section */
export function writeSection(page: string, name: string, text: () => string): void {
  const section = new RegExp(
    `(?<=<!-- generated: ${name} -->\n).*(?=<!-- end of generated: ${name} -->)`,
    's',
  )
  const before = readFileSync(page, 'utf8')
  if (!section.test(before)) throw new Error(`${page} has no generated section "${name}"`)
  writeFileSync(
    page,
    before.replace(section, () => `\n${text()}\n\n`),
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
