import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { LocalCluster } from '../../../src/cli/local/local-cluster.ts'
import { ensureLocalTls } from '../../../src/cli/local/local-tls.ts'
import { localCaFileForBootstrap, localCaFileOf } from '../../../src/cli/terminal/security-options.ts'
import { DAY_MS } from '../../support/certificates.ts'
import { HAS_FILE_MODES } from '../../support/system.ts'

describe('TLS of a local cluster', () => {
  let dataDir: string

  beforeEach(() => {
    dataDir = mkdtempSync(join(tmpdir(), 'vltava-tls-'))
    LocalCluster.create({ dataDir, brokers: 2, ports: [7101, 7102] }).useTls()
  })

  afterEach(() => rmSync(dataDir, { recursive: true }))

  it('the keys -> only their owner reads them, and that of the authority is gone', () => {
    const keys = readdirSync(join(dataDir, 'tls')).filter((name) =>
      readFileSync(join(dataDir, 'tls', name)).includes('PRIVATE'),
    )
    expect(keys).toEqual(['client.key', 'node.key'])
    if (HAS_FILE_MODES)
      expect(keys.map((name) => statSync(join(dataDir, 'tls', name)).mode & 0o777)).toEqual([0o600, 0o600])
  })

  it('a later start -> the same authority, until it ends soon', () => {
    const authorityIn = (days: number): string => {
      ensureLocalTls(dataDir, Date.now() + days * DAY_MS)
      return readFileSync(localCaFileOf(dataDir), 'utf8')
    }
    const first = authorityIn(0)
    expect(authorityIn(700)).toBe(first)
    expect(authorityIn(750)).not.toBe(first)
  })

  it('a lost file -> the cluster does not fall back to plain', () => {
    rmSync(localCaFileOf(dataDir))
    expect(LocalCluster.load(dataDir).bootstrap).toBe('wss://127.0.0.1:7101,wss://127.0.0.1:7102')
  })

  it.each([
    ['127.0.0.1:7101', true],
    ['wss://localhost:7101, wss://127.0.0.1:7102', true],
    ['ws://127.0.0.1:7101', false],
    ['127.0.0.1:7103', false],
    ['127.0.0.1:7101,wss://other.test:7101', false],
  ])('a command for %s -> trusts the local authority: %s', (bootstrap, isTrusted) => {
    expect(localCaFileForBootstrap(bootstrap, dataDir)).toBe(isTrusted ? localCaFileOf(dataDir) : null)
  })
})
