// PowerShell and Notepad save text with a byte-order mark, often in UTF-16. Every file that people bring is read the same way.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, describe, expect, it } from 'vitest'
import { ensureLocalTls } from '../../src/cli/local/local-tls.ts'
import { runCommand } from '../../src/cli/main.ts'
import {
  localCaFileOf,
  readClientTls,
  resolveAuth,
  resolveTls,
} from '../../src/cli/terminal/security-options.ts'
import { type Terminal, wallMs } from '../../src/cli/terminal/terminal.ts'
import { readConfig } from '../../src/server/config.ts'
import { readLoginConfig } from '../../src/server/security/login-config.ts'
import { formatHistory } from '../core/history-checker/history-text.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'
import { capture } from './capture.ts'

const HISTORY = formatHistory([])
const directory = makeDirectory('windows-files')
afterAll(() => removeDirectory(directory))

const vltava = (...args: readonly string[]): ReturnType<typeof capture> =>
  capture((terminal) => runCommand(args, terminal))

describe.each(['utf8', 'utf16le'] as const)('a file in %s with a byte-order mark', (encoding) => {
  const saved = (text: string): string => {
    const path = join(directory, 'saved')
    writeFileSync(path, Buffer.from(`\ufeff${text}`, encoding))
    return path
  }

  it('a plan of moves -> its entries are judged', async () => {
    const { text } = await vltava('partition', 'reassign', '--file', saved('{"partitions":[]}\r\n'))
    expect(text).toContain('at least one entry')
  })

  it('a history -> the same verdict as in plain UTF-8', async () => {
    const plain = join(directory, 'plain')
    writeFileSync(plain, HISTORY)
    expect(await vltava('verify', saved(HISTORY))).toEqual({ ...(await vltava('verify', plain)), code: 0 })
  })

  it('a certificate -> its text', async () => {
    ensureLocalTls(directory, wallMs())
    const pem = readFileSync(localCaFileOf(directory), 'utf8')
    expect(await readClientTls({ ca: saved(pem), cert: null, key: null })).toEqual({ ca: pem })
  })

  it('the keys of an identity provider -> taken', () => {
    const flags = {
      login: 'required',
      'sasl.oauthbearer.jwks.endpoint.url': pathToFileURL(saved('{"keys":[]}')).href,
      'sasl.oauthbearer.expected.issuer': 'issuer',
      'sasl.oauthbearer.expected.audience': 'logs',
    }
    expect(readLoginConfig(readConfig({ flags, environment: {}, file: null })).provider).not.toBeNull()
  })
})

describe('variables from a file with CRLF', () => {
  it('the variables of the login and of TLS -> the carriage return is no part of a value', async () => {
    ensureLocalTls(directory, wallMs())
    const ca = localCaFileOf(directory)
    const env = { VLTAVA_USER: 'a\r', VLTAVA_PASSWORD: 'p\r', VLTAVA_CA: `${ca}\r`, VLTAVA_TLS_CERT: '\r' }
    const terminal = { env } as unknown as Terminal
    expect(await resolveAuth({}, terminal)).toEqual({ user: 'a', password: 'p' })
    expect(await resolveTls({}, terminal, 'host:1')).toEqual({ ca: readFileSync(ca, 'utf8') })
  })
})
