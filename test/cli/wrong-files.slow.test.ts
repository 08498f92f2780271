// A huge file, a device or a directory in place of a small file gets one line that names the cause.
import { truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, describe, expect, it } from 'vitest'
import { readLines } from '../../src/cli/demo.ts'
import { runCommand } from '../../src/cli/main.ts'
import { loadSecretFile } from '../../src/server/cluster-secret.ts'
import { readConfig } from '../../src/server/config.ts'
import { readConfigFile } from '../../src/server/config-file.ts'
import { readLoginConfig } from '../../src/server/security/login-config.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'
import { capture } from './capture.ts'

const directory = makeDirectory('wrong-files')
afterAll(() => removeDirectory(directory))

function fileOf(name: string, text: string): string {
  writeFileSync(join(directory, name), text)
  return join(directory, name)
}

const huge = fileOf('huge', '')
truncateSync(huge, 65 * 1024 * 1024)
const TOO_LARGE = /larger than the limit of \d+ bytes/
type WrongFile = readonly [name: string, path: string, cause: RegExp]
const DEVICES: readonly WrongFile[] =
  process.platform === 'win32' ? [] : [['a device', '/dev/zero', TOO_LARGE]]
const WRONG_FILES: readonly WrongFile[] = [
  ['a huge file', huge, TOO_LARGE],
  ['a directory', directory, /EISDIR/],
  ...DEVICES,
]

describe.each(WRONG_FILES)('%s', (_name, path, cause) => {
  it('as the configuration -> refused', async () => {
    await expect(readConfigFile(path)).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
      message: expect.stringMatching(cause),
    })
  })

  it('as the cluster secret -> refused', () => {
    expect(() => loadSecretFile(path, '--cluster-secret-file')).toThrow(cause)
  })

  it('as the keys of an identity provider -> refused', () => {
    const flags = {
      login: 'required',
      'sasl.oauthbearer.jwks.endpoint.url': pathToFileURL(path).href,
      'sasl.oauthbearer.expected.issuer': 'issuer',
      'sasl.oauthbearer.expected.audience': 'logs',
    }
    expect(() => readLoginConfig(readConfig({ flags, environment: {}, file: null }))).toThrow(cause)
  })

  it('as a reassignment plan -> refused', async () => {
    const result = await capture((terminal) =>
      runCommand(['partition', 'reassign', '--file', path], terminal),
    )
    expect(result).toMatchObject({ code: 2, text: expect.stringMatching(cause) })
  })

  it('as the text of the demo -> refused', async () => {
    await expect(readLines(path)).rejects.toThrow(/a line of more than|EISDIR/)
  })
})

describe('a configuration file below the size limit', () => {
  it.each([
    ['names', 'a: 1\n'.repeat(100_000)],
    ['brackets', `a: ${'['.repeat(500_000)}`],
  ])('with very many %s -> refused before it is parsed', async (name, text) => {
    await expect(readConfigFile(fileOf(name, text))).rejects.toThrow('has more than 10000 entries')
  })

  it('with very many comments -> read', async () => {
    const { values } = await readConfigFile(fileOf('comments', `${'# a: 1\n'.repeat(11_000)}node.id: 7\n`))
    expect(values).toEqual({ 'node.id': 7 })
  })
})
