import { mkdtempSync, rmSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { basename, join, relative } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { expandTilde, readConfig } from '../../src/server/config.ts'

const directory = mkdtempSync(join(tmpdir(), '~vltava-'))
afterAll(() => rmSync(directory, { recursive: true }))

describe('paths with ~', () => {
  it.each([
    ['~', homedir()],
    [join('~', 'vltava'), join(homedir(), 'vltava')],
    ['/data/~', '/data/~'],
    ['data', 'data'],
  ])('%s -> %s', (path, whole) => {
    expect(expandTilde(path, 'log.dir')).toBe(whole)
    const config = readConfig({ flags: { 'log.dir': path }, environment: {}, file: null })
    expect(config.texts['log.dir']).toBe(whole)
  })

  it('the home of another user -> refused by the name of the setting', () => {
    expect(() => expandTilde('~nobody-here/data', 'log.dir')).toThrow('log.dir: write the whole path')
  })

  it('a directory of that very name -> is meant, since older versions put data there', () => {
    const before = process.cwd()
    process.chdir(tmpdir())
    try {
      expect(expandTilde(basename(directory), 'log.dir')).toBe(relative(tmpdir(), directory))
    } finally {
      process.chdir(before)
    }
  })
})
