import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it, onTestFinished } from 'vitest'

const MODULE = fileURLToPath(new URL('../../../bin/compile-cache.cjs', import.meta.url))
// The stand-in prints the directory that Node would get, so that the test also runs on Node 20.
const PROGRAM = `require('node:module').enableCompileCache = console.log; require(process.argv[1]).enableCompileCache(process.argv[2])`

function newHome() {
  const home = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'vltava-home-')))
  onTestFinished(() => fs.rmSync(home, { recursive: true }))
  return home
}

const cacheOf = (env: Record<string, string>, entry = MODULE) =>
  execFileSync(process.execPath, ['-e', PROGRAM, MODULE, entry], { env, encoding: 'utf8' }).trim()

function sharedDirectory(path: string) {
  fs.mkdirSync(path)
  fs.chmodSync(path, 0o777)
  return path
}

describe.skipIf(process.platform === 'win32')('the compile cache', () => {
  it('is the same private directory at each start, below XDG_CACHE_HOME or else the home', () => {
    const HOME = newHome()
    const directory = cacheOf({ HOME })
    expect(directory).toContain(join(HOME, '.cache/vltava/compiled/v'))
    expect([cacheOf({ HOME }), fs.statSync(directory).mode & 0o777]).toEqual([directory, 0o700])
    expect(cacheOf({ HOME, XDG_CACHE_HOME: join(HOME, 'x') })).toContain(join(HOME, 'x/vltava/compiled/v'))
  })

  it.each<[string, (home: string) => unknown, Record<string, string>?]>([
    ['others can write to its parent', (home) => sharedDirectory(join(home, '.cache'))],
    [
      'a link leads to such a place',
      (home) => fs.symlinkSync(sharedDirectory(join(home, 'all')), join(home, '.cache')),
    ],
    ['a file is in the way', (home) => fs.writeFileSync(join(home, '.cache'), '')],
    ['there is no home', () => {}, { HOME: '' }],
    ['it is turned off', () => {}, { NODE_DISABLE_COMPILE_CACHE: '1' }],
  ])('%s -> it is not used, and nothing is created', (_, prepare, env = {}) => {
    const HOME = newHome()
    prepare(HOME)
    const before = fs.readdirSync(HOME, { recursive: true })
    expect([cacheOf({ HOME, ...env }), fs.readdirSync(HOME, { recursive: true })]).toEqual(['', before])
  })

  it('keeps the code of four builds', () => {
    const HOME = newHome()
    const directories = ['a', 'b', 'c', 'd', 'e', 'f'].map((name, index) => {
      fs.writeFileSync(join(HOME, name), '')
      const directory = cacheOf({ HOME }, join(HOME, name))
      fs.utimesSync(directory, index, index)
      return directory
    })
    expect(directories.map((one) => fs.existsSync(one))).toEqual([false, false, true, true, true, true])
  })
})
