import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { gapsOf } from '../../benchmarks/peers/comparisons.ts'
import { mainRuns } from '../../benchmarks/report/publish.ts'
import type { Row } from '../../benchmarks/report/rows.ts'
import { BENCHMARKS_DIRECTORY, loadRuns } from '../../benchmarks/report/saved-runs.ts'

const SCENARIO_COUNTS = [
  ['round-trips', 10],
  ['queues', 11],
  ['keys', 6],
  ['kafka', 7],
  ['transactions', 3],
  ['scale', 4],
] as const

describe('the saved results', () => {
  it('all benchmarks -> one commit, without uncommitted changes', () => {
    const commits = ['peers' as const, ...SCENARIO_COUNTS.map(([name]) => name)].flatMap((name) =>
      Object.values(loadRuns(BENCHMARKS_DIRECTORY, name)).map(({ commit }) => commit),
    )
    expect([...new Set(commits)]).toEqual([expect.stringMatching(/^[0-9a-f]+$/)])
  })

  it('the main results -> at least three turns of at least 10 s on both sides', () => {
    const isBrief = ({ samples, seconds = 0 }: Row['own']): boolean => samples.length < 3 || seconds < 10
    const rows = mainRuns(BENCHMARKS_DIRECTORY).flatMap((run) => run.results)
    expect(rows.filter(({ own, peer }) => isBrief(own) || isBrief(peer))).toEqual([])
  })

  it("the README's figures -> those of the main results and of the failovers, each with its range", () => {
    const read = (path: string): string => readFileSync(join(BENCHMARKS_DIRECTORY, path), 'utf8')
    const table = /^## Performance$.*?^## /ms.exec(read('../README.md'))![0].match(/^\|.*/gm)!.slice(2)
    const published = read('README.md') + read('others.md')
    expect(table).toHaveLength(6)
    for (const row of table) {
      const figures = row.match(/[\d,.]+(?:\/s| m?s) \([\d,.]+ to [\d,.]+\)/g) ?? []
      expect(figures, row).toHaveLength(row.startsWith('| Pause') ? 3 : 2)
      for (const figure of figures) expect(published).toContain(` ${figure}`)
    }
  })

  it('peers -> no contender is missing or has failed', () => {
    expect(gapsOf(Object.values(loadRuns(BENCHMARKS_DIRECTORY, 'peers')).flatMap((run) => run.results))).toBe(
      '',
    )
  })

  it.each(SCENARIO_COUNTS)('%s -> all %i scenarios', (name, count) => {
    expect(Object.keys(loadRuns(BENCHMARKS_DIRECTORY, name))).toHaveLength(count)
  })

  it.each([
    ['round-trips', 'Kafka'],
    ['round-trips', 'NATS'],
    ['queues', 'BullMQ'],
    ['queues', 'Kafka'],
    ['job-ids', 'BullMQ'],
    ['keys', 'NATS'],
    ['kafka', 'Kafka'],
    ['transactions', 'Kafka'],
  ] as const)('%s -> %s was not skipped', (name, title) => {
    const rows = Object.values(loadRuns(BENCHMARKS_DIRECTORY, name)).flatMap((run) => run.results)
    expect(rows.map(({ peer }) => peer?.title).join()).toContain(title)
  })

  it.each(['.', 'peers', 'round-trips', 'queues', 'keys', 'kafka', 'scale'])(
    '%s/README.md -> no empty table',
    (page) => {
      expect(readFileSync(join(BENCHMARKS_DIRECTORY, page, 'README.md'), 'utf8')).not.toMatch(
        /No results are saved|Not measured/,
      )
    },
  )
})
