import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type RequestListener, type Server, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as jose from 'jose'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { messageWithCauses } from '../../../src/base/errors.ts'
import { readConfig } from '../../../src/server/config.ts'
import {
  KEYS_MAX_AGE_MS,
  ProviderKeys,
  REFRESH_WAIT_IN_OUTAGE_MS,
} from '../../../src/server/security/jwt-check.ts'
import { readLoginConfig } from '../../../src/server/security/login-config.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'
import { Nodes } from '../../kafka/nodes.ts'
import { testAuthority, writeCertificates } from '../../support/certificates.ts'

type Respond = (response: ServerResponse) => void

const jwk = generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ format: 'jwk' })
const listing =
  (kid: string): Respond =>
  (response) =>
    response.end(JSON.stringify({ keys: [{ ...jwk, kid }] }))
const down: Respond = (response) => response.writeHead(503).end()
const handler: RequestListener = (_, response) => {
  requests++
  respond(response)
}
let respond: Respond
let requests: number
let clock: ManualClock
let log: RecordingLog

beforeEach(() => {
  respond = listing('one')
  requests = 0
  clock = new ManualClock()
  log = new RecordingLog()
  vi.setSystemTime(Date.now())
})
afterEach(() => vi.useRealTimers())

function advance(ms: number): void {
  vi.setSystemTime(Date.now() + ms)
  clock.advance(ms)
}

async function listen(server: Server, scheme: string): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return `${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}/keys`
}

const settingsOf = (url: string, more: Record<string, string> = {}): Record<string, string> => ({
  login: 'required',
  'sasl.oauthbearer.jwks.endpoint.url': url,
  'sasl.oauthbearer.expected.issuer': 'issuer',
  'sasl.oauthbearer.expected.audience': 'vltava',
  ...more,
})

/** @returns a lookup that resolves to `found` or to the code of the error */
function lookupWith(flags: Record<string, string>): (kid: string) => Promise<string> {
  const { provider } = readLoginConfig(readConfig({ flags, environment: {}, file: null }))
  const keys = new ProviderKeys(jose, provider!, { clock, log })
  return (kid) =>
    keys.find({ alg: 'ES256', kid }, { payload: '', signature: '' }).then(
      () => 'found',
      ({ code }: { code: string }) => code,
    )
}

const loggedCause = (): string => messageWithCauses(log.named('jwks-unavailable').at(-1)!.fields['error'])

describe('an outage of the identity provider', () => {
  it.each<[string, Respond, RegExp]>([
    ['status 503', down, /status 503/],
    ['a redirect', (response) => response.writeHead(302, { location: '/keys' }).end(), /status 302/],
    ['a page of HTML', (response) => response.end('<html>'), /not JSON/],
    ['other JSON', (response) => response.end('{"error":1}'), /malformed/],
    ['a huge response', (response) => response.end(Buffer.alloc(2 ** 21)), /more than/],
    ['a closed connection', (response) => response.destroy(), /fetch failed \(caused by/],
  ])('%s -> the last good keys work until the provider withdraws them', async (_, failure, cause) => {
    const find = lookupWith(settingsOf(await listen(createServer(handler), 'http')))
    await find('one')
    respond = failure
    advance(1_000 * KEYS_MAX_AGE_MS)
    expect([await find('one'), await find('two'), await find('one')]).toEqual([
      'found',
      'LOGIN_UNAVAILABLE',
      'found',
    ])
    expect(requests).toBe(2)
    expect(loggedCause()).toMatch(cause)
    respond = listing('two')
    advance(1_000)
    expect([await find('one'), await find('two')]).toEqual(['SASL_AUTHENTICATION_FAILED', 'found'])
    expect(log.named('jwks-available')).toHaveLength(1)
  })

  it('the next request hangs -> logins with a known key do not wait for its end', async () => {
    const find = lookupWith(settingsOf(await listen(createServer(handler), 'http')))
    await find('one')
    respond = down
    advance(KEYS_MAX_AGE_MS)
    await find('one')
    respond = () => {}
    advance(1_000)
    const waiting = find('one')
    advance(REFRESH_WAIT_IN_OUTAGE_MS)
    expect([await waiting, await find('one')]).toEqual(['found', 'found'])
    // The end of the request would have been logged.
    advance(20_000)
    expect([await find('one'), log.named('jwks-unavailable').length]).toEqual(['found', 1])
  })
})

describe('a provider with a private CA', () => {
  const authority = testAuthority()
  let directory: string
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'vltava-jwks-'))
  })
  afterEach(() => rmSync(directory, { recursive: true }))

  it.each([
    ['no ssl.ca.location', null, {}, /put its CA into ssl.ca.location/],
    ['another CA', testAuthority('Other'), {}, /those of ssl.ca.location.*unable to verify/],
    ['its CA, but another host', authority, { hosts: ['other.test'] }, /does not match/],
    ['its CA', authority, {}, null],
  ])('%s', async (_, trusted, wish, cause) => {
    const url = await listen(createTlsServer(authority.issue(wish), handler), 'https')
    const more = trusted === null ? {} : { 'ssl.ca.location': writeCertificates(directory, trusted).caFile }
    expect(await lookupWith(settingsOf(url, more))('one')).toBe(
      cause === null ? 'found' : 'LOGIN_UNAVAILABLE',
    )
    if (cause !== null) expect(loggedCause()).toMatch(cause)
  })

  it('ssl.ca.location on a node without TLS -> it starts, unless the file is unusable', async () => {
    const nodes = new Nodes()
    onTestFinished(() => nodes.stop())
    const start = (file: string): Promise<unknown> =>
      nodes.start(settingsOf('https://127.0.0.1:1/keys', { 'ssl.ca.location': file }))
    await expect(start(join(directory, 'absent'))).rejects.toThrow('cannot be read')
    await start(writeCertificates(directory).caFile)
  })
})
