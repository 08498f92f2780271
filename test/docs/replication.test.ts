// Runs the program of docs/guides/reading-from-replicas.md as it stands there, and holds the page to the stories and to its sources.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { describe, expect, it, onTestFinished } from 'vitest'
import { DEMO_SCENARIOS } from '../../src/cli/stories/catalog.ts'
import { startCluster } from '../../src/testing/index.ts'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'
import { readDocument } from './documents.ts'
import { codeBlocks } from './markdown.ts'

const guide = readDocument('docs/guides/reading-from-replicas.md')

const found = (pattern: RegExp): ReadonlySet<string> => new Set(guide.match(pattern))

describe('the guide to replication', () => {
  it('its program: prints what its comments say', async () => {
    const cluster = await startCluster({ brokers: 3, sockets: true })
    onTestFinished(() => cluster.stop())
    const { text } = codeBlocks(guide).find(({ mark }) => mark === 'runs in CI')!
    const program = text.replace(/ws:[^']+/, cluster.bootstrap)
    const args = ['--input-type=module', '--eval', program]
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: REPOSITORY_ROOT })
    expect(stdout).toBe('1 1\nLunch?\nYes.\n')
  })

  it('its stories: those of the command', () => {
    expect(found(/(?<=vltava demo )\w[\w-]+/g)).toEqual(new Set(DEMO_SCENARIOS.map(({ name }) => name)))
  })

  it('its sources: each is defined and used', () => {
    expect(found(/(?<=\]\[)[\w-]+/g)).toEqual(found(/(?<=^\[)[\w-]+(?=\]: https:)/gm))
  })
})
