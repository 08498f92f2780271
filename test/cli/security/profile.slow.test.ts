import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { Readable } from 'node:stream'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { runCommand } from '../../../src/cli/main.ts'
import type { Terminal } from '../../../src/cli/terminal/terminal.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { makeDirectory, removeDirectory } from '../../end-to-end/command.ts'
import { canSymlink, HAS_FILE_MODES } from '../../support/system.ts'
import { capture } from '../capture.ts'

const PASSWORD = 'hunter2 "#;='
const root = makeDirectory('profile')
let cluster: TestCluster
let home: string
let file: string

const vltava = (line: string, env: Terminal['env'] = {}): ReturnType<typeof capture> =>
  capture((terminal) => runCommand(line.split(' '), terminal), {
    env: { HOME: home, ...env },
    stdin: Readable.from([Buffer.from(`${PASSWORD}\r\n`)]),
  })

const ends = (code: number, words: string): object => ({
  code,
  text: expect.stringContaining(words) as unknown,
})

const addProd = (): ReturnType<typeof capture> =>
  vltava(`profile add prod -b ${cluster.bootstrap} --user admin --password-stdin --use`)

function writeProfiles(content: string | Buffer): void {
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, content, { mode: 0o600 })
}

beforeAll(async () => {
  cluster = await startCluster({ brokers: 1, sockets: true, settings: { login: 'required' } })
  await cluster.client().admin.users.create({ name: 'admin', password: PASSWORD })
})

beforeEach(() => {
  home = mkdtempSync(join(root, 'home-'))
  file = join(home, '.config/vltava/profiles.ini')
})

afterAll(async () => {
  await cluster.stop()
  removeDirectory(root)
})

describe('commands with a profile', () => {
  it('the current profile -> authenticates, and is named by changes and failures, but not by reads', async () => {
    await addProd()
    const using = `Using profile prod (${cluster.bootstrap}).\n`
    expect(await vltava('topic create a')).toEqual(ends(0, `${using}Created a`))
    expect(await vltava('topic list')).toEqual({ code: 0, text: 'a\n' })
    expect(await vltava('topic describe b')).toEqual(ends(1, `${using}vltava: `))
    expect(await vltava('topic delete a')).toEqual(ends(2, `${using}vltava: deleting "a"`))
    expect(await vltava('topic delete a --yes')).toEqual({ code: 0, text: `${using}Deleted a.\n` })
  })

  it('an address from elsewhere -> gets no credentials of the profile', async () => {
    await addProd()
    const anonymous = await vltava(`topic list -b ${cluster.bootstrap}`, { HOME: undefined })
    expect(anonymous.code).toBe(1)
    expect(await vltava(`topic list --brokers ${cluster.bootstrap}`, { VLTAVA_PROFILE: 'prod' })).toEqual(
      anonymous,
    )
    expect(await vltava('topic list', { VLTAVA_BOOTSTRAP: cluster.bootstrap })).toEqual(anonymous)
  })

  it('a relative password file -> saved as an absolute path, and read by each command', async () => {
    const path = join(home, 'password')
    writeFileSync(path, 'outdated')
    await vltava(
      `profile add prod -b ${cluster.bootstrap} --user admin --password-file ${relative('.', path)}`,
    )
    expect(readFileSync(file, 'utf8')).toContain(`password-file = ${path}\n`)
    writeFileSync(path, PASSWORD)
    expect((await vltava('user list --profile prod')).code).toBe(0)
  })

  it('a user without a password -> takes it from the environment', async () => {
    await vltava(`profile add prod -b ${cluster.bootstrap} --user admin --use`)
    expect(await vltava('user list')).toEqual(ends(2, 'needs a password'))
    expect((await vltava('user list', { VLTAVA_PASSWORD: PASSWORD })).code).toBe(0)
  })

  it('a broken file -> stops only the commands that would use it', async () => {
    writeProfiles('[a]\nwrong')
    expect(await vltava('topic list')).toEqual(ends(2, `${file}, line 2: `))
    const env = { VLTAVA_USER: 'admin', VLTAVA_PASSWORD: PASSWORD }
    expect((await vltava(`user list -b ${cluster.bootstrap}`, env)).code).toBe(0)
    expect((await vltava(`cluster status --data-dir ${home}`)).text).not.toContain(file)
  })
})

describe('vltava profile', () => {
  it('add, list, use, remove -> a private file, and no output has the password', async () => {
    const outputs = [await addProd(), await vltava('profile create dev', { VLTAVA_BOOTSTRAP: 'dev:1' })]
    if (HAS_FILE_MODES)
      expect([statSync(file).mode & 0o777, statSync(dirname(file)).mode & 0o777]).toEqual([0o600, 0o700])
    for (const line of ['list', 'list --json', 'current --json'])
      outputs.push(await vltava(`profile ${line}`))
    expect(outputs.filter(({ code, text }) => code !== 0 || text.includes('hunter2'))).toEqual([])
    expect(outputs[2]!.text).toMatch(
      /\ndev +no +dev:1 +- +-\nprod +yes .* user admin with a saved password\n$/,
    )
    expect(await vltava('profile use dev', { VLTAVA_BOOTSTRAP: 'x:1' })).toEqual(
      ends(0, 'VLTAVA_BOOTSTRAP is set'),
    )
    expect((await vltava('profile current')).text).toBe('dev\n')
    expect(await vltava('profile remove dev')).toEqual(ends(0, 'No profile is current'))
    expect((await vltava('profile current')).text).toBe('none\n')
  })

  it('add of an existing name -> needs --replace, which keeps nothing of the old one', async () => {
    await addProd()
    expect(await vltava('profile add prod -b other:1')).toEqual(ends(2, '--replace'))
    await vltava('profile add prod -b other:1 --replace')
    expect(readFileSync(file, 'utf8')).toBe('current = prod\n\n[prod]\nbootstrap = other:1\n')
  })

  it.each([
    ['add a', 'needs the address'],
    ['add none -b h:1', 'stands for no profile'],
    ['add a -b http://h', '--bootstrap: '],
    ['add a -b h:1 --ca absent.pem', '--ca (absent.pem)'],
    ['add a -b h:1 --user u --password x', 'others can see arguments'],
    ['add a -b h:1 --user u --password-file absent', 'cannot be read'],
    ['add a -b h:1 --password-stdin', 'needs --user'],
    ['add a -b h:1 --user u --token-file t', 'give one login'],
    ['use a', 'there is no profile "a"'],
    ['remove a', 'there is no profile "a"'],
  ])('%s -> refused with %j, and writes nothing', async (line, words) => {
    expect(await vltava(`profile ${line}`)).toEqual(ends(2, words))
    expect(readdirSync(home)).toEqual([])
  })

  it('no home directory, or an unwritable one -> reading works, and add names the variable', async () => {
    writeFileSync(join(home, '.config'), '')
    for (const env of [{ HOME: undefined }, {}]) {
      for (const line of ['list', 'current', 'use none'])
        expect((await vltava(`profile ${line}`, env)).code).toBe(0)
      expect((await vltava('profile add a -b h:1', env)).text).toContain('set VLTAVA_PROFILES_FILE')
    }
  })

  it.runIf(HAS_FILE_MODES)('a file that others can read -> refused, with the remedy', async () => {
    await addProd()
    chmodSync(file, 0o644)
    expect(await vltava('topic list')).toEqual(ends(2, 'has mode 644'))
  })

  it('UTF-16 with a current profile that is gone -> names the line, and "use" fixes it', async () => {
    writeProfiles(Buffer.from('\ufeff# mine\r\ncurrent = gone\r\n[a]\r\nbootstrap = h:1\r\n', 'utf16le'))
    expect(await vltava('profile current')).toEqual(ends(2, 'line 2: the current profile is not in the file'))
    await vltava('profile use a')
    expect(await vltava('profile current')).toEqual({ code: 0, text: 'a\n' })
  })

  it.runIf(canSymlink('file'))('a symbolic link -> stays one', async () => {
    await addProd()
    const link = join(home, 'link')
    symlinkSync(file, link)
    await vltava('profile use none', { VLTAVA_PROFILES_FILE: link })
    expect([lstatSync(link).isSymbolicLink(), (await vltava('profile current')).text]).toEqual([
      true,
      'none\n',
    ])
  })

  it('another command holds the lock -> waits, and keeps the change of that command', async () => {
    writeProfiles('')
    writeFileSync(`${file}.lock`, '')
    // The command reads the environment for its first check, and tries the lock in the same turn of the event loop.
    let adding: ReturnType<typeof capture> | undefined
    await new Promise<void>((resolve) => {
      const env = {
        get VLTAVA_PROFILES_FILE(): string {
          resolve()
          return file
        },
      }
      adding = capture((terminal) => runCommand(['profile', 'add', 'b', '-b', 'b:1'], terminal), { env })
    })
    writeProfiles('[a]\nbootstrap = a:1\n')
    rmSync(`${file}.lock`)
    expect((await adding)?.code).toBe(0)
    expect(readFileSync(file, 'utf8')).toBe('[a]\nbootstrap = a:1\n\n[b]\nbootstrap = b:1\n')
  })

  it('the lock of a killed command -> named at once, and left alone', async () => {
    writeProfiles('')
    writeFileSync(`${file}.lock`, '')
    utimesSync(`${file}.lock`, 0, 0)
    expect(await vltava('profile add a -b h:1')).toEqual(ends(1, 'profiles.ini.lock'))
    expect(existsSync(`${file}.lock`)).toBe(true)
  })
})
