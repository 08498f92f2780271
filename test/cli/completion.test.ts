import { spawnSync } from 'node:child_process'
import { Readable, Writable } from 'node:stream'
import { describe, expect, it } from 'vitest'
import { runCommand } from '../../src/cli/main.ts'

async function scriptFor(shell: string): Promise<{ readonly code: number; readonly text: string }> {
  let text = ''
  const sink = new Writable({
    write(chunk: Buffer, _encoding, done) {
      text += chunk.toString()
      done()
    },
  })
  const code = await runCommand(['completion', shell], {
    ...{ stdin: Readable.from([]), stdout: sink, stderr: sink, env: {} },
    ...{ isErrorTty: false, isInputTty: false, interrupted: new AbortController().signal },
    requireGracefulStop: () => {},
    isOutputClosed: () => false,
  })
  return { code, text }
}

const hasBash = spawnSync('bash', ['--version']).status === 0

describe('vltava completion', () => {
  it.runIf(hasBash).each([
    [['vltava', 'pro'], 'produce profile'],
    [['vltava', 'ver'], 'verify version'],
    [['vltava', 'profile', 'u'], 'use'],
    [['vltava', 'demo', 'spl'], 'split-brain'],
    [['vltava', 'topic', 'consume', 'orders', '--exit'], '--exit-at-end'],
    [['vltava', 'topic', 'cre'], 'create'],
    [['vltava', 'topic', 'create', 'orders', '--part'], '--partitions'],
    [['vltava', 'consume', 'orders', '--from-'], '--from-beginning'],
  ])('bash: %j -> %s', async (words, expected) => {
    const { text } = await scriptFor('bash')
    const line = words.map((word) => `'${word}'`).join(' ')
    const script = `${text}\nCOMP_WORDS=(${line}); COMP_CWORD=${words.length - 1}; _vltava; echo "\${COMPREPLY[*]}"`
    const { stdout, stderr } = spawnSync('bash', { input: script, encoding: 'utf8' })
    expect([stdout.trim(), stderr]).toEqual([expected, ''])
  })

  it('fish: a line for each option', async () => {
    const { text } = await scriptFor('fish')
    expect(text).toContain(
      "'__fish_seen_subcommand_from topic; and __fish_seen_subcommand_from create' -l partitions\n",
    )
  })

  it('another shell -> names those that there are', async () => {
    expect(await scriptFor('tcsh')).toMatchObject({
      code: 2,
      text: expect.stringContaining('bash, zsh and fish'),
    })
  })
})
