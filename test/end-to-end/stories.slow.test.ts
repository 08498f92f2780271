// The parts of the stories that need real processes: their end by a signal or a pipe, and the commands that they recommend.
import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, it, onTestFinished } from 'vitest'
import { clusterStatus } from '../../src/cli/cluster/local-commands.ts'
import { LocalCluster } from '../../src/cli/local/local-cluster.ts'
import { freePorts } from '../../src/cli/local/ports.ts'
import { DEMO_SCENARIOS } from '../../src/cli/stories/catalog.ts'
import { shellCommands } from '../../src/cli/stories/play-story.ts'
import { LAUNCHER, makeDirectory, removeDirectory, startCommand } from './command.ts'

/** A part of the standard output of each story's commands. */
const SHOWN: Readonly<Record<string, RegExp>> = {
  'follower-returns': /Broker 3 .*fenced/,
  'lost-writes': /^\s*80$/m,
  'false-alarm': /Broker 3 leads/,
  'split-brain': /in place of broker 3/,
  'slow-follower': /^hello$/m,
  'manual-failover': /Broker 1 leads/,
  'own-writes': /^my comment\n$/,
  'newer-then-older': /^8\n8\n8\n$/,
  'answer-before-question': /^Lunch\?\nAt noon\.\n$/,
  'region-lost': /^Node 4 has not started yet/,
}

/** The command signals itself while a write waits, since a signal from the test could come after the end of the story. */
const INTERRUPTER = `const write = process.stdout.write.bind(process.stdout)
process.stdout.write = (text) => {
  if (text.includes('writes 51-60')) for (const signal of ['SIGINT', 'SIGTERM']) process.kill(process.pid, signal)
  return write(text)
}`

describe('vltava demo <story>', () => {
  it('two signals in the middle -> exit code 130, no message and no file', async () => {
    const TMPDIR = makeDirectory('story')
    onTestFinished(() => removeDirectory(TMPDIR))
    const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(INTERRUPTER)}`
    const { code, stderr } = await startCommand(['demo', 'false-alarm'], { TMPDIR, NODE_OPTIONS }).done
    expect([code, stderr, readdirSync(TMPDIR)]).toEqual([130, '', []])
  })

  it('a closed pipe -> exit code 0, no message and no file', async () => {
    const TMPDIR = makeDirectory('story')
    onTestFinished(() => removeDirectory(TMPDIR))
    const { child, done } = startCommand(['demo', 'manual-failover'], { TMPDIR })
    child.stdout.once('data', () => child.stdout.destroy())
    const { code, stderr } = await done
    expect([code, stderr, readdirSync(TMPDIR)]).toEqual([0, '', []])
  })

  it('the commands to try by hand: typed into a shell -> all succeed', async () => {
    const cwd = makeDirectory('by-hand')
    // `cluster up` finds this layout, and so takes free ports.
    const { dataDir, nodes } = LocalCluster.create({
      dataDir: join(cwd, '.vltava'),
      brokers: 3,
      ports: await freePorts(3),
    })
    onTestFinished(async () => {
      await LocalCluster.load(dataDir).stop(10_000)
      removeDirectory(cwd)
    })
    const env = {
      PATH: process.env['PATH'] ?? '',
      VLTAVA_BOOTSTRAP: nodes[0]!.url,
      NODE: process.execPath,
      LAUNCHER,
    }
    for (const story of DEMO_SCENARIOS) {
      // One cluster serves all stories, so only the last one stops it.
      const commands = shellCommands(story.name, story.manualSteps).slice(
        0,
        story === DEMO_SCENARIOS.at(-1) ? undefined : -1,
      )
      // `set -e` overlooks a failure in front of &&.
      const lines = commands.map((line) => `${line} || exit 1`)
      const script = ['set -e -u -o pipefail', 'vltava() { "$NODE" "$LAUNCHER" "$@"; }', ...lines].join('\n')
      const { stdout } = await promisify(execFile)('bash', ['-c', script], { cwd, env })
      expect(stdout, story.name).toMatch(SHOWN[story.name]!)
      // A broker that was frozen must serve again before the next story.
      const states = async (): Promise<string[]> =>
        (await clusterStatus(LocalCluster.load(dataDir))).brokers.map(({ state }) => state)
      await expect.poll(states, { timeout: 60_000 }).not.toContain('fenced')
    }
  })
})
