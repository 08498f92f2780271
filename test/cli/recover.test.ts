import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { runCommand } from '../../src/cli/main.ts'
import { capture } from './capture.ts'

describe('vltava cluster recover', () => {
  let path: string
  beforeEach(() => {
    path = mkdtempSync(join(tmpdir(), 'vltava-test-recover-'))
    mkdirSync(join(path, 'node-1'))
    writeFileSync(join(path, 'node-1/meta.json'), 'garbage')
  })
  afterEach(() => rmSync(path, { recursive: true }))

  it.each<[string, string, string[], number, RegExp]>([
    ['a missing directory', 'missing', [], 2, /has no meta\.json/],
    ['the directory of a local cluster', '.', [], 2, /such as .*node-1/],
    ['a file', 'node-1/meta.json', [], 2, /data directory/],
    ['a damaged meta.json', 'node-1', [], 1, /meta\.json is damaged/],
    ['a broker that is no number', 'node-1', ['--keep-brokers', '4,x'], 2, /--keep-brokers/],
    [
      '--join with --keep-brokers',
      'node-1',
      ['--join', '1-0', '--keep-brokers', '4'],
      2,
      /cannot be used with/,
    ],
  ])('%s -> refused, and nothing is created', async (_, name, options, code, message) => {
    const args = ['cluster', 'recover', '--data-dir', join(path, name), '--yes', ...options]
    expect(await capture((terminal) => runCommand(args, terminal))).toEqual({
      code,
      text: expect.stringMatching(message),
    })
    expect(readdirSync(path, { recursive: true })).toHaveLength(2)
  })
})
