import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { Transport } from '../../../src/io/net/transport.ts'
import { PEM_FILE_MAX_BYTES } from '../../../src/model/limits.ts'
import { severityOf } from '../../../src/model/problems.ts'
import { readConfig } from '../../../src/server/config.ts'
import type { ConfigSource } from '../../../src/server/config-sources.ts'
import { NodeTls, RELOAD_INTERVAL_MS, readTlsConfig } from '../../../src/server/security/node-tls.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'
import { DAY_MS, testAuthority, testCertificate, writeCertificates } from '../../support/certificates.ts'

const authority = testAuthority()
const own = authority.issue()
let directory: string
let settings: ConfigSource
let clock: ManualClock
let log: RecordingLog

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'vltava-tls-'))
  settings = writeCertificates(directory, authority, own).settings
  clock = new ManualClock()
  vi.spyOn(clock, 'wallMs').mockImplementation(() => Date.now() + clock.monotonicMs())
  log = new RecordingLog()
})

afterEach(() => rmSync(directory, { recursive: true }))

async function open(given: ConfigSource = {}): Promise<NodeTls> {
  const config = readTlsConfig(readConfig({ flags: { ...settings, ...given }, environment: {}, file: null }))!
  return await NodeTls.open({ config, hasPeers: true, clock, log })
}

const put = (name: string, text: string): void => writeFileSync(join(directory, name), text)
const reissue = (wish: Parameters<typeof authority.issue>[0]): void =>
  void writeCertificates(directory, authority, authority.issue(wish))

async function settle(tls: NodeTls): Promise<void> {
  for (let reads = 0; reads < 3; reads++) await tls.reload()
}

describe('the TLS files of a node', () => {
  it.each([
    [
      'a key that does not match',
      () => put('node.key', authority.issue().key),
      /^ssl.key.location \(.*node.key\): does not match/,
    ],
    [
      'a missing file',
      () => rmSync(join(directory, 'node.key')),
      /node.key\): cannot be read \(ENOENT\); check/,
    ],
    ['an empty certificate', () => put('node.pem', ''), /node.pem\): holds no certificate/],
    ['half a key', () => put('node.key', own.key.slice(0, 150)), /holds no whole private key/],
    [
      'a key with a passphrase',
      () => put('node.key', own.key.replaceAll('PRIVATE', 'ENCRYPTED PRIVATE')),
      /has a passphrase; remove/,
    ],
    [
      'half a second authority',
      () => put('ca.pem', authority.ca + own.cert.slice(0, 200)),
      /ca.pem\): certificate 2 is damaged/,
    ],
    ['a huge file', () => put('ca.pem', 'x'.repeat(PEM_FILE_MAX_BYTES + 1)), /is no file of at most/],
    ['an expired certificate', () => reissue({ untilMs: Date.now() - DAY_MS }), /expired on .*; renew it/],
    ['an early certificate', () => reissue({ fromMs: Date.now() + DAY_MS }), /is not valid before/],
    [
      'a certificate that peers would refuse',
      () => reissue({ use: ['serverAuth'] }),
      /lacks the extended key usage clientAuth/,
    ],
  ])(
    'SEC-06: %s -> no start; a running node keeps the old files, says so once, and recovers',
    async (_, spoil, reason) => {
      const strict = { 'ssl.client.auth': 'required' }
      const tls = await open(strict)
      const before = tls.listener.credentials()
      spoil()
      await expect(open(strict)).rejects.toMatchObject({
        code: 'INVALID_CONFIG',
        message: expect.stringMatching(reason),
      })
      await settle(tls)
      expect(tls.listener.credentials()).toBe(before)
      expect(log.events).toEqual([
        { level: 'error', event: 'tls-reload-failed', fields: { reason: expect.stringMatching(reason) } },
      ])
      expect(tls.warnings).toEqual([expect.stringContaining('tls-reload-failed')])
      expect([...tls.problems()]).toMatchObject([{ code: 'tls-files-unusable' }])
      reissue({})
      await settle(tls)
      expect(tls.listener.credentials().cert).not.toBe(own.cert)
      expect(tls.warnings).toEqual([])
    },
  )

  it.each([
    [{ 'ssl.certificate.location': undefined }, /^ssl.certificate.location: is missing/],
    [{ 'ssl.key.location': undefined }, /^ssl.key.location: is missing/],
    [{ 'ssl.ca.location': undefined, 'ssl.client.auth': 'requested' }, /needs ssl.ca.location/],
    [{ 'security.inter.broker.protocol': 'PLAINTEXT' }, /needs allow.plaintext.listeners=true/],
    [
      { 'ssl.key.location': '-----BEGIN PRIVATE KEY-----' },
      /^ssl.key.location: takes the path of a file, not its content.$/,
    ],
  ])('the settings %o -> refused', async (given, message) => {
    await expect(open(given)).rejects.toThrow(message)
  })

  it('key and certificate in one file from Windows -> taken', async () => {
    put('node.pem', `\uFEFF${own.key}${own.cert}`.replaceAll('\n', '\r\n'))
    expect((await open({ 'ssl.key.location': join(directory, 'node.pem') })).warnings).toEqual([])
  })

  it('pasted files -> listeners get clean PEM, and an unchanged file is not loaded again', async () => {
    const second = testAuthority('Second').ca
    put('ca.pem', authority.ca.trim() + second.replaceAll('\n', '\\n'))
    put('node.pem', authority.ca + own.cert.replace(/^/gm, '  '))
    const tls = await open()
    await settle(tls)
    expect(tls.listener.credentials()).toEqual({
      ca: authority.ca + second,
      cert: own.cert + authority.ca,
      key: own.key,
    })
    expect(log.events).toEqual([])
  })

  it('replaced one after the other -> the timer takes them without an error, also for dials', async () => {
    const tls = await open()
    const connect = vi.fn<Transport['connect']>()
    const transport = tls.secure({ connect })
    const next = authority.issue()
    put('node.pem', next.cert)
    await tls.reload()
    put('node.key', next.key)
    tls.start()
    const hasLogged = (): boolean => {
      clock.advance(RELOAD_INTERVAL_MS)
      return log.events.length > 0
    }
    await vi.waitUntil(hasLogged, { timeout: 60_000, interval: 2 })
    tls.stop()
    expect(log.events.map(({ event }) => event)).toEqual(['tls-reloaded'])
    await transport.connect('ws://peer:1', { timeoutMs: 1, isPeer: true })
    expect(connect.mock.calls).toMatchObject([['wss://peer:1', { credentials: next }]])
  })

  it('the certificate nears its end, and ends -> one warning for each', async () => {
    const tls = await open()
    for (const days of [20, 8, 3]) {
      clock.advance(days * DAY_MS)
      await settle(tls)
    }
    const reasons = log.events.map(({ fields }) => fields['reason'])
    expect(reasons).toEqual([expect.stringContaining('expires on'), expect.stringContaining('expired on')])
    expect(tls.warnings).toEqual([reasons[1]])
  })

  it('the certificate nears its end, and ends -> a warning, and then a problem that holds up a restart', async () => {
    const tls = await open()
    const seen = [20, 8, 3].map((days) => {
      clock.advance(days * DAY_MS)
      return [...tls.problems()]
        .filter(({ message }) => message.startsWith('its certificate'))
        .map(severityOf)
    })
    expect(seen).toEqual([[], ['warning'], ['degraded']])
  })

  it('only the CA nears its end -> a problem that names it; an unrelated CA in the bundle -> none', async () => {
    const untilMs = Date.now() + 900 * DAY_MS
    reissue({ untilMs })
    const tls = await open()
    const lasting = testCertificate({ commonName: 'Lasting', use: 'authority', untilMs }, null)
    const { cert, key } = testCertificate({ untilMs }, lasting)
    clock.advance(29 * DAY_MS)
    expect([...tls.problems()]).toMatchObject([
      { message: expect.stringContaining('CN=Test authority) expires') },
    ])
    for (const [name, text] of Object.entries({
      'ca.pem': authority.ca + lasting.cert,
      'node.pem': cert,
      'node.key': key,
    }))
      put(name, text)
    await settle(tls)
    expect([...tls.problems()]).toEqual([])
  })
})
