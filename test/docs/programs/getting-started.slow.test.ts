// Runs the tour of docs/start/getting-started.md as it stands there.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { LocalCluster } from '../../../src/cli/local/local-cluster.ts'
import { makeDirectory, removeDirectory } from '../../end-to-end/command.ts'
import { readDocument } from '../documents.ts'
import { codeBlocks } from '../markdown.ts'
import { expectShown, outputAfter } from './shown-output.ts'
import { BROKERS, freeBasePort, runScript, scriptOf, TOUR_TIMEOUT_MS } from './tour.ts'

const blocks = codeBlocks(readDocument('docs/start/getting-started.md'))
const tour = blocks.filter(({ mark }) => mark === 'runs in CI')

describe('getting started', () => {
  const directory = makeDirectory('tour')
  const dataDir = join(directory, '.vltava')

  afterAll(async () => {
    if (existsSync(dataDir)) await LocalCluster.load(dataDir).stop(10_000)
    removeDirectory(directory)
  })

  it(
    'every block: runs, and shows what the text says',
    async () => {
      expect(tour.map(({ language }) => language)).toEqual(['sh', 'sh', 'sh', 'sh', 'sh', 'ts', 'ts', 'sh'])
      const basePort = await freeBasePort()
      const { code, stdout, stderr } = await runScript(scriptOf(tour, basePort), directory)
      expect(code, `${stdout}\n${stderr}`).toBe(0)
      const outputs = stdout.split(/^== \d\n/m).slice(1)
      for (const [i, block] of tour.entries()) expectShown(outputAfter(blocks, block) ?? '', outputs[i]!)
      const [started, written, , afterKill, , ordered, emailed] = outputs
      expect(started!.match(/ up$/gm)).toHaveLength(BROKERS)
      expect(written).toMatch(/^ahoj\nhello\nbonjour\ntopic greetings, id /)
      expect(afterKill).toMatch(/^ahoj\nhello\nbonjour\nstill here\ncluster /)
      expect(afterKill!.match(/ down$/gm)).toHaveLength(1)
      expect(ordered).toMatch(/^billed (\d)\/0 { apples: 3 }\nbilled \1\/1 { apples: 3 }\n$/)
      expect(emailed).toBe('sent to ada@example.com in attempt 2\n'.repeat(2))
      expect(stderr).toContain('3 records acknowledged')
      expect(stderr).toContain('3 brokers stopped.')
    },
    TOUR_TIMEOUT_MS,
  )
})
