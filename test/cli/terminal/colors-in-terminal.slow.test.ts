import { stripVTControlCharacters } from 'node:util'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { shellQuote } from '../../../src/base/display.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { LAUNCHER } from '../../end-to-end/command.ts'
import { lacksPty, startPty } from '../pty.ts'

const COLOR_BY_CODE: Readonly<Record<string, string>> = { 31: 'red', 32: 'green', 33: 'yellow' }

/** Each colored part of the output, such as "green up". */
function coloredParts(output: string): readonly string[] {
  const parts = output.split('\x1b[').slice(1)
  return parts.flatMap((part) =>
    part.startsWith('39m') ? [] : `${COLOR_BY_CODE[part.slice(0, 2)]} ${part.slice(3)}`,
  )
}

describe.skipIf(lacksPty())('colors in a terminal', () => {
  let cluster: TestCluster

  const vltava = (line: string, env: Readonly<Record<string, string>> = {}): Promise<string> =>
    startPty(`${shellQuote(process.execPath)} ${shellQuote(LAUNCHER)} ${line}`, {
      VLTAVA_BOOTSTRAP: cluster.bootstrap,
      ...env,
    }).done

  beforeAll(async () => {
    cluster = await startCluster({ brokers: 1, sockets: true })
    const { admin } = cluster.client()
    await admin.createTopic({ name: 'healthy', partitions: 1 })
    await admin.groups.reset({ group: 'failed', to: 'end', topics: ['healthy'] })
  })

  afterAll(() => cluster.stop())

  it.each<[string, string[]]>([
    ['broker list', ['green alive']],
    ['cluster status -b $VLTAVA_BOOTSTRAP', ['green up']],
    ['group list', ['yellow stopped']],
    ['group describe failed', ['yellow stopped', 'yellow stopped']],
    ['topic list', []],
  ])('%s -> %j, and otherwise the output of NO_COLOR', async (line, expected) => {
    const [colored, plain] = await Promise.all([vltava(line), vltava(line, { NO_COLOR: '1' })])
    expect(coloredParts(colored)).toEqual(expected)
    expect(stripVTControlCharacters(colored)).toBe(plain)
  })

  it('cluster health -> the status and the broker are green', async () => {
    expect(coloredParts(await vltava('cluster health')).slice(0, 2)).toEqual(['green healthy', 'green up'])
  })

  it.each([
    ['cluster health | cat', {}],
    ['cluster health --json', {}],
    ['cluster health', { TERM: 'dumb' }],
  ])('%s with %j -> no color', async (line, env) => {
    const output = await vltava(line, env)
    expect(output).toContain('healthy')
    expect(output).not.toContain('\x1b')
  })
})
