// Everything here is decided before the first request to a broker.
import { afterAll, describe, expect, it } from 'vitest'
import { type AccessRequest, createHandler, type HandlerOptions } from '../../src/http/index.ts'
import { createClient } from '../../src/index.ts'
import { Caller, ORIGIN } from './http-scene.ts'

const client = createClient({ bootstrap: '127.0.0.1:1', log: null })
afterAll(() => client.close())

/** It denies everything, so that a FORBIDDEN shows that the request came as far as `authorize`. */
function start(options: Partial<HandlerOptions> = {}) {
  const asked: Omit<AccessRequest, 'request'>[] = []
  const authorize = ({ topic, key, access }: AccessRequest): boolean => asked.push({ topic, key, access }) < 0
  const handler = createHandler({
    client,
    topics: ['t'],
    streams: ['s'],
    authorize,
    eraseExpired: false,
    ...options,
  })
  return Object.assign(new Caller(handler), { asked })
}

describe('routes', () => {
  it.each<[string, string, string | null, string]>([
    ['GET', 't/keys/ada', 'ada', 'read'],
    ['HEAD', 't/keys/a%2Fb', 'a/b', 'read'],
    ['PUT', 't/keys/a%252Fb', 'a%2Fb', 'write'],
    ['DELETE', 't/keys/a+b?key=other', 'a+b', 'delete'],
    ['GET', 's/streams/ada/../bob/chat', 'bob/chat', 'read'],
    ['POST', 's/streams/ada/%2e%2e/bob/chat', 'bob/chat', 'write'],
    ['POST', 's/streams/ada%2F..%2Fbob', 'ada/../bob', 'write'],
    ['GET', 't/records?key=ada&partition=1', 'ada', 'read'],
    ['GET', 't/records?k%65y=%EF%BF%BD', '\ufffd', 'read'],
    ['GET', 't/records?partition=1', null, 'read'],
    ['POST', '%74/records/?Key=ada', null, 'write'],
  ])('HTTP-10: %s %s -> authorized for the key %j', async (method, path, key, access) => {
    const caller = start()
    expect((await caller.call(method, path)).status).toBe(403)
    expect(caller.asked).toEqual([{ topic: path.startsWith('s') ? 's' : 't', key, access }])
  })

  it.each<[string, string, number, RegExp]>([
    ['GET', 't/records?key=ada&key=bob', 400, /more than once/],
    ['GET', 't/records?key=', 400, /is empty/],
    ['GET', 't/records?key=%FF', 400, /percent-encoded UTF-8/],
    ['GET', 't/keys/%FF', 400, /percent-encoded UTF-8/],
    ['GET', `t/keys/${'é'.repeat(2049)}`, 400, /4096 bytes/],
    ['GET', 't/keys/', 404, /no such URL/],
    ['GET', '/', 404, /no such URL/],
    ['GET', 'other/records', 404, /no records or keys in topic \\"other\\"/],
    ['GET', 't/streams/a', 404, /no streams in topic/],
    ['POST', 's/records?key=a', 404, /holds streams/],
    ['PUT', 's/keys/a', 404, /holds streams/],
    ['PUT', 's/streams/__ds/subscriptions/a', 501, /without subscriptions/],
    ['PATCH', 't/keys/a', 405, /GET, HEAD, PUT, DELETE/],
  ])('HTTP-10: %s %s -> %i, before authorize', async (method, path, status, message) => {
    const caller = start()
    expect(await caller.call(method, path)).toMatchObject({ status, text: expect.stringMatching(message) })
    expect(caller.asked).toEqual([])
  })

  it('a base path -> only the URLs below it', async () => {
    const caller = start({ basePath: '/api/' })
    const statuses = ['/api/v1/topics/t/records', '/v1/topics/t/records', '/apis/v1/topics/t/records'].map(
      async (path) => (await caller.get(path)).status,
    )
    expect(await Promise.all(statuses)).toEqual([403, 404, 404])
  })

  it.each<[string, () => unknown, number]>([
    ['returns a truthy value', () => 'yes', 403],
    ['returns nothing', () => {}, 403],
    ['rejects', () => Promise.reject(new Error('password=secret')), 500],
  ])('authorize %s -> %i, which stores nothing and tells no detail', async (_, authorize, status) => {
    const result = await start({ authorize: authorize as () => boolean }).post('t/records', 'x')
    expect(result).toMatchObject({
      status,
      json: { definite: true },
      text: expect.not.stringContaining('secret'),
    })
  })

  it.each<[string, Record<string, string>, number]>([
    ['PUT', { 'stream-forked-from': '/a' }, 501],
    ['POST', { 'idempotency-key': 'a' }, 400],
    ['DELETE', { 'if-match': '"a"' }, 400],
  ])('%s of a stream with %j -> %i, instead of ignoring it', async (method, headers, status) => {
    expect(
      (await start({ authorize: () => true }).call(method, 's/streams/a', undefined, headers)).status,
    ).toBe(status)
  })
})

describe('browsers', () => {
  const SHOP = 'https://shop.example.com'

  it.each<[string, Record<string, string>, boolean]>([
    ['POST', {}, true],
    ['POST', { origin: ORIGIN }, true],
    ['POST', { origin: 'https://public.example.com', host: 'public.example.com' }, true],
    ['POST', { origin: 'null', 'sec-fetch-site': 'same-origin' }, true],
    ['POST', { origin: SHOP, 'sec-fetch-site': 'same-site' }, true],
    ['GET', { 'sec-fetch-site': 'cross-site' }, true],
    ['POST', { origin: 'https://foreign.example' }, false],
    ['POST', { origin: `${SHOP}.foreign.example` }, false],
    ['POST', { origin: 'null' }, false],
    ['POST', { origin: 'http://app.example.com', 'sec-fetch-site': 'cross-site' }, false],
    ['POST', { 'sec-fetch-site': 'same-site' }, false],
    ['GET', { origin: 'https://foreign.example' }, false],
  ])('HTTP-11: %s with a cookie and %j -> passes: %s', async (method, headers, passes) => {
    const result = await start({ allowedOrigins: [SHOP] }).call(method, 't/records', undefined, {
      cookie: 'a=b',
      ...headers,
    })
    expect(result).toMatchObject({ status: 403, code: passes ? 'FORBIDDEN' : 'ORIGIN_NOT_ALLOWED' })
    expect(result.headers['access-control-allow-origin']).toBe(headers['origin'] === SHOP ? SHOP : undefined)
    expect(result.headers).toMatchObject({
      'x-content-type-options': 'nosniff',
      'content-security-policy': expect.stringContaining('sandbox'),
      'cache-control': 'private, no-store',
      vary: 'origin',
    })
  })

  it('HTTP-11: a preflight -> allows only a listed origin', async () => {
    const caller = start({ allowedOrigins: [SHOP] })
    const allowed = async (origin: string) =>
      (await caller.call('OPTIONS', 's/streams/a', undefined, { origin })).headers[
        'access-control-allow-origin'
      ]
    expect([await allowed(SHOP), await allowed('https://foreign.example')]).toEqual([SHOP, undefined])
  })

  it.each([
    [SHOP, true],
    ['https://foreign.example', false],
  ])('HTTP-11: a preflight of %s asks for its own headers -> allowed: %s', async (origin, isAllowed) => {
    const asked = { origin, 'access-control-request-headers': 'traceparent,x-shop' }
    const { headers } = await start({ allowedOrigins: [SHOP] }).call('OPTIONS', 't/keys/a', undefined, asked)
    const allowed = headers['access-control-allow-headers']!.split(/, ?/)
    expect(allowed).toEqual(expect.arrayContaining(['authorization', 'if-match', 'producer-seq']))
    expect([allowed.includes('traceparent'), allowed.includes('x-shop')]).toEqual([isAllowed, isAllowed])
    expect(headers['vary']).toBe('origin, access-control-request-headers')
  })
})

it.each<[object, RegExp]>([
  [{ authorize: undefined }, /"authorize" must be a function/],
  [{ client: {} }, /"client" must be a client/],
  [{ topics: [], streams: [] }, /at least one topic/],
  [{ topics: ['s'] }, /"s" is listed twice/],
  [{ topics: ['a b'] }, /a b/],
  [{ topics: 't' }, /"topics" must be a list/],
  [{ allowedOrigins: ['*'] }, /without a path or wildcard/],
  [{ allowedOrigins: ['https://shop.example.com/'] }, /without a path or wildcard/],
  [{ basePath: 'api' }, /"basePath" must be a path/],
  [{ origins: [] }, /no option "origins"/],
])('createHandler with %j -> an error that names the cause', (options, message) => {
  expect(() => start(options)).toThrow(message)
})
