import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { type AuthOptions, resolveAuth } from '../../../src/cli/terminal/security-options.ts'
import type { Terminal } from '../../../src/cli/terminal/terminal.ts'
import { unknownEnvVariables } from '../../../src/server/setting-names.ts'
import { makeDirectory, removeDirectory } from '../../end-to-end/command.ts'

const PASSWORD = 'pass "žluť" #1'
const directory = makeDirectory('login-options')
afterAll(() => removeDirectory(directory))

function file(content: string | Buffer, name = 'secret'): string {
  writeFileSync(join(directory, name), content)
  return join(directory, name)
}

const auth = (options: AuthOptions, env: Terminal['env'] = {}): ReturnType<typeof resolveAuth> =>
  resolveAuth(options, { env, interrupted: new AbortController().signal } as Terminal)

const tokenSource = async (options: AuthOptions, env: Terminal['env'] = {}): Promise<() => Promise<string>> =>
  ((await auth(options, env)) as { token: () => Promise<string> }).token

describe('files with secrets', () => {
  it.each<[string, (text: string) => string | Buffer]>([
    ['no line end', (text) => text],
    ['LF', (text) => `${text}\n`],
    ['CR', (text) => `${text}\r`],
    ['CRLF and empty lines', (text) => `\r\n${text}\r\n \r\n`],
    ['UTF-8 with a mark', (text) => `\ufeff${text}\r\n`],
    ['UTF-16 of PowerShell', (text) => Buffer.from(`\ufeff${text}\r\n`, 'utf16le')],
    ['UTF-16BE without a mark', (text) => Buffer.from(text, 'utf16le').swap16()],
  ])('%s -> the same password and token', async (_, saved) => {
    expect(await auth({ user: 'a', passwordFile: file(saved(PASSWORD)) })).toEqual({
      user: 'a',
      password: PASSWORD,
    })
    expect(await (await tokenSource({ tokenFile: file(saved('a.b-c.d_e')) }))()).toBe('a.b-c.d_e')
  })

  it.each<[string, string | Buffer]>([
    ['is empty', ''],
    ['is empty', '\ufeff \r\n'],
    ['has several lines', 'alice\nhidden\n'],
    ['has a blank', 'hidden \r\n'],
    ['is no text', Buffer.from('hiddené', 'latin1')],
    ['is no text', 'hidden\0'],
    ['has more than 65536 bytes', 'hidden'.repeat(20_000)],
  ])('SEC-36: a password file that %s -> refused without its content', async (problem, content) => {
    const passwordFile = file(content)
    const message = await auth({ user: 'a', passwordFile }).catch(String)
    expect(message).toContain(`--password-file: ${passwordFile} ${problem}`)
    expect(message).not.toContain('hidden')
  })

  it.each(['Bearer a.b.c', '"a.b.c"\n', '  a.b\n  .c \n'])('a token copied as %j -> read', async (text) => {
    expect(await (await tokenSource({ tokenFile: file(text) }))()).toBe('a.b.c')
  })

  it('a token file changes -> each login gets the last good token', async () => {
    const token = await tokenSource({}, { VLTAVA_TOKEN_FILE: file('first') })
    file('second')
    expect(await token()).toBe('second')
    file('')
    expect(await token()).toBe('second')
  })
})

describe('the login of a command', () => {
  it('options and variables -> options win, and a file wins over VLTAVA_PASSWORD', async () => {
    const env = { VLTAVA_USER: 'env', VLTAVA_PASSWORD: ' as it is ' }
    expect(await auth({}, env)).toEqual({ user: 'env', password: ' as it is ' })
    const all = { ...env, VLTAVA_PASSWORD_FILE: file('of-env', 'env'), VLTAVA_TOKEN_FILE: 'unused' }
    expect(await auth({ user: 'a' }, all)).toEqual({ user: 'a', password: 'of-env' })
    expect(await auth({ passwordFile: file('own') }, all)).toEqual({ user: 'env', password: 'own' })
    expect(await (await tokenSource({ tokenFile: file('own') }, all))()).toBe('own')
    expect(unknownEnvVariables(all)).toEqual([])
  })

  it("empty variables, and that of a node's secret -> no login", async () => {
    const env = { VLTAVA_USER: '', VLTAVA_TOKEN_FILE: ' ', VLTAVA_CLUSTER_SECRET_FILE: file('s'.repeat(40)) }
    expect(await auth({}, env)).toBeNull()
  })

  it.each<[string, AuthOptions, Terminal['env']]>([
    ['others can see arguments', { user: 'a', password: 'hidden' }, {}],
    ['cannot be read (ENOENT', { user: 'a', passwordFile: 'hidden' }, {}],
    ['cannot be read (EISDIR', { tokenFile: directory }, {}],
    ['keep only the token', { tokenFile: file('{"token":"hidden"}', 'json') }, {}],
    ['random bytes are needed', { clusterSecretFile: file('hidden', 'short') }, {}],
    ['needs a password', { user: 'a' }, {}],
    ['must not be empty', { user: '' }, { VLTAVA_PASSWORD: 'hidden' }],
    ['needs its user', {}, { VLTAVA_PASSWORD: 'hidden' }],
    ['give one login', { user: 'a', tokenFile: 't' }, {}],
    ['are both set', {}, { VLTAVA_USER: 'a', VLTAVA_TOKEN_FILE: 't' }],
  ])('SEC-36: a wrong login -> "%s", and no secret', async (words, options, env) => {
    const message = await auth(options, env).catch(String)
    expect(message).toContain(words)
    expect(message).not.toContain('hidden')
  })
})
