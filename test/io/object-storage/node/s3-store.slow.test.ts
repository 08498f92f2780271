// The responses that a healthy server does not give, from a scripted one on loopback.
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, type RequestListener } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { deferred } from '../../../../src/base/async/promises.ts'
import type { Clock } from '../../../../src/base/clock.ts'
import { randomFrom } from '../../../../src/base/random.ts'
import type { StoreAccess } from '../../../../src/core/metadata/settings/current-settings.ts'
import { writeObject } from '../../../../src/io/object-storage/log/object-writer.ts'
import { PartitionObjects } from '../../../../src/io/object-storage/log/partition-objects.ts'
import { openNodeStore } from '../../../../src/io/object-storage/node/open-store.ts'
import { bucketAddress, type S3Store } from '../../../../src/io/object-storage/node/s3-store.ts'
import { isRefusal } from '../../../../src/io/object-storage/store/object-store.ts'
import { createNodeClock } from '../../../../src/io/platform/node/node-clock.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { listAll } from '../../../contracts/object-store-contract.ts'
import { testAuthority } from '../../../support/certificates.ts'
import { DIRECTORY, KIB, StoredLog } from '../log/stored-log.ts'

const ACCESS: StoreAccess = {
  endpoint: null,
  region: null,
  isPathStyle: null,
  credentialsFile: null,
  usesAwsChain: false,
  caFile: null,
  timeoutMs: 1_000,
}
const KEYS = {
  AWS_ACCESS_KEY_ID: 'hidden-id',
  AWS_SECRET_ACCESS_KEY: 'hidden-key',
  AWS_SESSION_TOKEN: 'hidden-token',
}
const BYTE = Uint8Array.of(1)

const reply =
  (status: number, body = '', headers: OutgoingHttpHeaders = {}): RequestListener =>
  (request, response) => {
    request.resume().on('end', () => response.writeHead(status, headers).end(body))
  }
const refuse = (status: number, code: string, headers = {}): RequestListener =>
  reply(status, `<Error><Code>${code}</Code><Message>hidden-id hidden-token</Message></Error>`, headers)
const listing = (xml: string): RequestListener => reply(200, `<ListBucketResult>${xml}</ListBucketResult>`)
const entry = (key: string): string => `<Contents><Key>${key}</Key><Size>1</Size></Contents>`
const more = (token: string): string =>
  `<IsTruncated>true</IsTruncated><NextContinuationToken>${token}</NextContinuationToken>`
const LAST = '<IsTruncated>false</IsTruncated>'
const unavailable = (text: string): object => ({
  code: 'REMOTE_STORAGE_UNAVAILABLE',
  message: expect.stringContaining(text),
})
const closed = ({ socket }: IncomingMessage): Promise<unknown> =>
  new Promise((resolve) => (socket.destroyed ? resolve(null) : socket.on('close', resolve)))

/** The last step of the script repeats. Timeouts pass only by `time.advance`, and backoffs take no time. */
async function serve(
  script: readonly RequestListener[],
  tls?: { readonly cert: string; readonly key: string },
) {
  const requests: IncomingMessage[] = []
  const listener: RequestListener = (request, response) =>
    script[Math.min(requests.push(request), script.length) - 1]!(request, response)
  const server = tls === undefined ? createServer(listener) : createTlsServer(tls, listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  const endpoint = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${(server.address() as AddressInfo).port}`
  const time = new ManualClock()
  const clock: Clock = {
    monotonicMs: () => time.monotonicMs(),
    wallMs: () => time.wallMs(),
    afterPendingIo: (callback) => time.afterPendingIo(callback),
    setTimer(delayMs, callback) {
      if (delayMs === 0) setImmediate(() => time.advance(0))
      return time.setTimer(delayMs, callback)
    },
  }
  const open = (caFile: string | null = null, encryption?: StoreAccess['encryption']) => {
    const store = openNodeStore(
      's3://bucket/p',
      { ...ACCESS, endpoint, caFile, encryption },
      { clock, random: randomFrom(() => 0), variables: KEYS },
    )
    onTestFinished(() => store.close())
    return store
  }
  return { store: open(), open, requests, time, clock }
}

test.each([
  ['works', ['scan', 'send']],
  ['is interrupted', ['scan', 'checksum', 'send']],
])(
  'OBJ-27: writeObject: the checksum of the scan %s -> the right MD5 after the passes %j',
  async (outcome, expected) => {
    const { store, requests } = await serve([reply(200)])
    if (outcome === 'is interrupted')
      vi.spyOn(store as S3Store, 'startChecksum').mockReturnValue({
        update: () => Promise.resolve(),
        finish: () => Promise.resolve(null),
      })
    const log = new StoredLog().produce(25, { valueBytes: 100 * KIB })
    const objects = new PartitionObjects({ store, directory: DIRECTORY })
    const passes = new Set<string>()
    await writeObject(
      { objects, tag: log.tag, environment: { ...log.environment, clock: createNodeClock() } },
      {
        baseOffset: 0,
        endOffset: log.endOffset,
        maxBytes: Number.POSITIVE_INFINITY,
        read: (offset) => [Buffer.concat(log.batchesFrom(offset).slice(0, 3))],
        release: (batches) => log.buffers.recycle(batches),
        abortedIn: () => [],
        throttle: (_bytes, pass) => void passes.add(pass),
      },
    )
    expect([...passes]).toEqual(expected)
    expect(requests[0]!.headers['content-md5']).toBe(
      createHash('md5').update(Buffer.concat(log.batches)).digest('base64'),
    )
  },
)

test('OBJ-22: put: any object -> one plain PUT with a signed Content-MD5, and no condition or other checksum', async () => {
  const { store, requests } = await serve([reply(200)])
  await store.put('a/b', new TextEncoder().encode('abc'))
  await store.put('c', BYTE)
  const { method, url, headers, socket } = requests[0]!
  expect([method, url]).toEqual(['PUT', '/bucket/p/a/b'])
  expect(headers).toMatchObject({ 'content-md5': 'kAFQmDzST7DWlj99KOF/cg==', 'content-length': '3' })
  expect(headers.authorization).toContain(
    'SignedHeaders=content-md5;host;x-amz-content-sha256;x-amz-date;x-amz-security-token,',
  )
  expect(requests[1]!.socket).toBe(socket)
})

test.each<[string, RequestListener]>([
  ...[429, 500, 502, 504].map((status): [string, RequestListener] => [String(status), reply(status)]),
  ['503 SlowDown', refuse(503, 'SlowDown')],
  ['400 RequestTimeout', refuse(400, 'RequestTimeout')],
  ['200 InternalError', refuse(200, 'InternalError')],
  ['is reachable', (request) => request.destroy()],
])('OBJ-22: put: a transient failure (%s) -> three attempts', async (text, failure) => {
  const { store, requests, time } = await serve([failure, failure, reply(200), failure])
  await store.put('a', BYTE)
  await expect(store.put('a', BYTE)).rejects.toMatchObject(unavailable(text))
  expect([requests.length, time.pendingTimers]).toEqual([6, 0])
})

test.each([
  ['The credentials need s3:', refuse(403, 'AccessDenied')],
  ['lifecycle rules', refuse(403, 'InvalidObjectState')],
  ['token has expired', refuse(400, 'ExpiredToken')],
  ['bucket does not exist', refuse(404, 'NoSuchBucket')],
  ['Check remote.storage.s3.endpoint', reply(404, '<html>Not found</html>')],
  [
    'region to eu-west-1',
    refuse(301, 'PermanentRedirect', { 'x-amz-bucket-region': 'eu-west-1', location: '/other' }),
  ],
])(
  'OBJ-23: every call: a refusal (%s) -> never "absent", no retry, and no key in the error',
  async (text, refusal) => {
    const { store, requests } = await serve([refusal])
    const results = await Promise.allSettled([
      store.put('a', BYTE),
      store.get('a'),
      store.head('a'),
      store.delete('a'),
      store.list(''),
    ])
    for (const result of results) expect(result).toMatchObject({ reason: unavailable(text) })
    expect(inspect(results, { depth: null })).not.toContain('hidden')
    expect(requests).toHaveLength(5)
  },
)

test.each([
  [
    400,
    'KMS.DisabledException',
    'arn:aws:kms:eu:1:key/k is disabled.',
    'KMS key exists and is enabled',
    true,
  ],
  [403, 'AccessDenied', 'Not authorized to perform: kms:GenerateDataKey', 'KMS key exists', true],
  [403, 'AccessDenied', 'User arn:aws:iam::1:role/kms-quota may not', 'need s3:PutObject', true],
  [403, 'AccessDenied', 'Protected by object lock.', 'retention policy', true],
  [403, 'RetentionPolicyNotMet', 'Too young.', 'retention policy', true],
  [400, 'XMinioAdminBucketQuotaExceeded', 'Over the limit', 'Raise the quota', true],
  [507, 'Unheard', 'No room', 'Raise the quota', false],
  [307, 'TemporaryRedirect', 'Go elsewhere', 'another region', false],
  [302, 'Found', 'Go elsewhere', 'follow no redirect', false],
  [403, 'RequestTimeTooSkewed', 'Too large a difference', "broker's clock", false],
])('put: %i %s (%s) -> quoted, with its remedy', async (status, code, message, remedy, isForbidden) => {
  const { store } = await serve([
    reply(status, `<Error><Code>${code}</Code><Message>${message}</Message></Error>`),
  ])
  const error: unknown = await store.put('a', BYTE).catch((thrown: unknown) => thrown)
  expect(error).toMatchObject(unavailable(`${status} ${code} ("${message}")`))
  expect([error, isRefusal(error)]).toMatchObject([unavailable(remedy), isForbidden])
})

test('put: a long message with control characters -> one short line of text', async () => {
  const message = `a&#27;[2J\n&#x202e;&lt;b&gt;${' x'.repeat(5_000)}`
  const { store } = await serve([reply(400, `<Error><Code>Odd</Code><Message>${message}</Message></Error>`)])
  await expect(store.put('a', BYTE)).rejects.toThrow(/^[ -~]*"a \[2J <b> x[ -~]{300,500}$/)
})

test.each([
  [{ 'retry-after': '3' }, 3_000],
  [{ 'retry-after': 'Thu, 01 Jan 2099 00:00:07 GMT', date: 'Thu, 01 Jan 2099 00:00:00 GMT' }, 7_000],
  [{ 'retry-after': 'Thu, 01 Jan 1970 00:00:00 GMT' }, 0],
  [{ 'retry-after': '-5' }, 0],
])('put: 503 with %j -> the retry comes after %i ms', async (headers, delayMs) => {
  const { store, time, clock } = await serve([refuse(503, 'SlowDown', headers), reply(200)])
  const setTimer = clock.setTimer.bind(clock)
  clock.setTimer = (ms, callback) => {
    if (ms === delayMs) setImmediate(() => time.advance(ms))
    return setTimer(ms, callback)
  }
  const startMs = time.monotonicMs()
  await store.put('a', BYTE)
  expect(time.monotonicMs() - startMs).toBe(delayMs)
})

test('put: Retry-After of a year -> puts fail without a request for five minutes, and reads go on', async () => {
  const { store, requests, time } = await serve([
    refuse(429, 'Busy', { 'retry-after': '31536000' }),
    reply(200),
  ])
  await expect(store.put('a', BYTE)).rejects.toMatchObject(unavailable('429 Busy'))
  time.advance(200_000)
  await expect(store.put('b', BYTE)).rejects.toMatchObject(unavailable('429 Busy'))
  await store.get('a')
  expect(requests).toHaveLength(2)
  time.advance(100_000)
  await store.put('b', BYTE)
})

test('server-side encryption -> signed headers on a PUT, and none on a GET', async () => {
  const { open, requests } = await serve([reply(200)])
  const store = open(null, { algorithm: 'aws:kms', kmsKeyId: 'alias/logs' })
  await store.put('a', BYTE)
  await store.get('a')
  await open(null, { algorithm: 'AES256', kmsKeyId: null }).put('a', BYTE)
  const name = 'x-amz-server-side-encryption'
  expect(requests.map(({ headers }) => [headers[name], headers[`${name}-aws-kms-key-id`]])).toEqual([
    ['aws:kms', 'alias/logs'],
    [undefined, undefined],
    ['AES256', undefined],
  ])
  expect(requests[0]!.headers.authorization).toContain(`${name};${name}-aws-kms-key-id`)
  expect(() => open(null, { algorithm: 'AES256', kmsKeyId: 'k' })).toThrow('uses no KMS key')
})

test('OBJ-22: delete: NoSuchKey -> success', async () => {
  const { store } = await serve([refuse(404, 'NoSuchKey')])
  await expect(store.delete('a')).resolves.toBeUndefined()
})

test('OBJ-22: get: an object that looks like an error -> its bytes', async () => {
  const { store, requests } = await serve([refuse(200, 'SlowDown')])
  expect(new TextDecoder().decode((await store.get('a'))!)).toContain('SlowDown')
  expect(requests).toHaveLength(1)
})

test.each([
  ['the whole object', reply(200, 'abcdef', { 'content-length': 6 })],
  ['far too much', reply(200, 'a'.repeat(1_000_000))],
  ['another range', reply(206, 'ab', { 'content-range': 'bytes 0-1/6' })],
  ['a part of the range', reply(206, 'c', { 'content-range': 'bytes 2-2/6' })],
  ['less than it says', reply(206, 'c', { 'content-range': 'bytes 2-3/6' })],
  ['no Content-Range', reply(206, 'cd')],
])('OBJ-22: get of a range: the server sends %s -> an error', async (_, response) => {
  const { store } = await serve([response])
  await expect(store.get('a', { position: 2, length: 2 })).rejects.toMatchObject(
    unavailable('range requests'),
  )
})

test.each([
  ['Content-Length: 4\r\n\r\nab', 'connection broke'],
  ['Transfer-Encoding: chunked\r\n\r\n2\r\nab\r\n', 'connection broke'],
  ['\r\nab', 'has no length'],
  ['Content-Length: 9000000000\r\n\r\nab', 'more than'],
])('OBJ-20: get: the connection ends after %j -> an error', async (rest, text) => {
  const { store } = await serve([({ socket }) => socket.end(`HTTP/1.1 200 OK\r\n${rest}`)])
  await expect(store.get('a')).rejects.toMatchObject(unavailable(text))
})

test('OBJ-22: list: an empty page, an escaped token, unsorted and foreign keys -> all our keys', async () => {
  const { store, requests } = await serve([
    listing(more('a+/=&amp;&#34;&#x41;')),
    listing(LAST + ['p/b', 'p/', 'p/my notes', 'p/a'].map(entry).join('')),
  ])
  expect(await listAll(store, '')).toEqual(['a 1', 'b 1'])
  expect(requests[1]!.url).toContain('continuation-token=a%2B%2F%3D%26%22A')
})

test.each([
  ['a web page', reply(200, '<html></html>')],
  ['half a document', reply(200, `<ListBucketResult>${LAST}`)],
  ['more without a token', listing('<IsTruncated>true</IsTruncated>')],
  ['the same token again', listing(more('t'))],
  ['a key outside the prefix', listing(LAST + entry('q/a'))],
])('OBJ-22: list: %s -> an error instead of a short listing', async (_, response) => {
  const { store } = await serve([response])
  await expect(listAll(store, '')).rejects.toMatchObject(unavailable('not a valid listing'))
})

test('OBJ-19: get: the server stays silent -> each attempt is signed anew, times out and closes its socket', async () => {
  const { store, requests, time } = await serve([(): void => time.advance(ACCESS.timeoutMs)])
  await expect(store.get('a')).rejects.toMatchObject(unavailable('no progress for 1000 ms'))
  expect(new Set(requests.map(({ headers }) => headers.authorization)).size).toBe(3)
  await Promise.all(requests.map(closed))
})

test('put: a throttled body pauses for longer than the timeout -> one attempt succeeds', async () => {
  const { store, requests, time } = await serve([reply(200)])
  await store.put('a', {
    sizeBytes: 2,
    async *pieces() {
      yield BYTE
      time.advance(5 * ACCESS.timeoutMs)
      yield BYTE
    },
  })
  expect(requests).toHaveLength(1)
})

test.each(['refuses early', 'stops reading'])(
  'OBJ-19: put: the server %s -> the body is released',
  async (how) => {
    const { store } = await serve([
      (_, response): void => {
        if (how === 'stops reading') store.close()
        else response.writeHead(403).end()
      },
    ])
    const released = deferred<number>()
    const piece = new Uint8Array(1_000_000)
    const put = store.put('a', {
      sizeBytes: 50 * piece.length,
      async *pieces(purpose) {
        let sent = 0
        try {
          for (; sent < 50; sent++) yield piece
        } finally {
          if (purpose === 'send') released.resolve(sent)
        }
      },
    })
    await expect(put).rejects.toMatchObject(unavailable(how === 'stops reading' ? 'closed' : 's3:PutObject'))
    expect(await released.promise).toBeLessThan(50)
  },
)

function privateCa() {
  const authority = testAuthority()
  const directory = mkdtempSync(join(tmpdir(), 'vltava-s3-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'ca.pem'), authority.ca)
  return { certificate: authority.issue(), caFile: join(directory, 'ca.pem') }
}

test.each(['http', 'https'])(
  'OBJ-20: get of a large range over %s: whole, chunked, cut short or malformed -> its bytes, or an error',
  async (scheme) => {
    const text = Array.from({ length: 100_000 }, (_, index) => index).join()
    const { length } = text
    const range = { 'content-range': `bytes 1-${length}/${2 * length}` }
    const whole = reply(206, text, { ...range, 'content-length': length })
    const raw =
      (rest: string): RequestListener =>
      ({ socket }) =>
        socket.end(
          `HTTP/1.1 206 OK\r\nContent-Range: ${range['content-range']}\r\nContent-Length: ${length}\r\n${rest}`,
        )
    const short = raw(`\r\n${'x'.repeat(length - 1)}`)
    const malformed = raw(`no header\r\n\r\n${'x'.repeat(length)}`)
    const closing = raw(`Connection: close\r\n\r\n${text}`)
    const tls = scheme === 'https' ? privateCa() : undefined
    const { open, requests } = await serve(
      [whole, reply(206, text, range), whole, short, malformed, closing, short],
      tls?.certificate,
    )
    const store = open(tls?.caFile)
    for (let count = 0; count < 4; count++) {
      const into = Buffer.alloc(length)
      await store.get('a', { position: 1, length, into })
      expect(into.toString()).toBe(text)
    }
    expect([requests.length, new Set(requests.map(({ socket }) => socket)).size]).toEqual([6, 3])
    await expect(store.get('a', { position: 1, length })).rejects.toMatchObject(
      unavailable('connection broke'),
    )
  },
)

test('TLS: a private CA -> refused until the setting names it', async () => {
  const { certificate, caFile } = privateCa()
  const { store, open, requests } = await serve([reply(200)], certificate)
  await expect(store.put('a', BYTE)).rejects.toMatchObject(unavailable('remote.storage.s3.ca.location'))
  await open(caFile).put('a', BYTE)
  expect(requests).toHaveLength(1)
})

test('OBJ-22: address: path style and region -> from the settings, else the environment', () => {
  const access = { ...ACCESS, endpoint: 'https://store.invalid:9000' }
  expect(bucketAddress('b', access, {})).toEqual({
    baseUrl: 'https://store.invalid:9000/b/',
    region: 'us-east-1',
  })
  expect(bucketAddress('b', { ...access, isPathStyle: false }, { AWS_REGION: 'x' })).toEqual({
    baseUrl: 'https://b.store.invalid:9000/',
    region: 'x',
  })
  expect(bucketAddress('b', { ...access, region: 'y' }, { AWS_REGION: 'x' }).region).toBe('y')
  expect(() =>
    bucketAddress('b', { ...access, endpoint: 'http://127.0.0.1', isPathStyle: false }, {}),
  ).toThrow('path.style')
})
