// Holds docs/reference/openapi.yaml against the handler, in both directions.
import { Validator } from '@seriousme/openapi-schema-validator'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { parse } from 'yaml'
import { KeyClient } from '../../src/client/keys/key-client.ts'
import { type Client, text } from '../../src/client/node.ts'
import { OneShotReader } from '../../src/client/session/one-shot-reader.ts'
import { failureReply, HTTP_ERRORS, HttpError, toFailure } from '../../src/http/common/reply.ts'
import { contextOf } from '../../src/http/common/served-topic.ts'
import { createHandler, type Handler, type HandlerOptions } from '../../src/http/index.ts'
import { ERRORS, type ErrorName, VltavaError } from '../../src/model/errors.ts'
import { startCluster, type TestCluster } from '../../src/testing/index.ts'
import { readDocument } from '../docs/documents.ts'

interface Schema {
  readonly type?: string
  readonly properties?: { readonly code?: { readonly enum?: readonly string[] } }
}
interface Documented {
  readonly headers?: Readonly<Record<string, { readonly required?: boolean; readonly schema: Schema }>>
  readonly content?: Readonly<Record<string, { readonly schema?: Schema }>>
}
interface Parameter {
  readonly name: string
  readonly in: string
}
interface Operation {
  readonly parameters?: readonly Parameter[]
  readonly requestBody?: object
  readonly responses: Readonly<Record<string, Documented>>
}
type PathItem = Readonly<Record<string, Operation>> & { readonly parameters: readonly Parameter[] }

const TEXT = readDocument('docs/reference/openapi.yaml')
const FILE: Record<string, unknown> = parse(TEXT)

/** Replaces each reference with its target. A schema keeps the keywords beside its reference. */
function dereference(node: unknown): unknown {
  if (typeof node !== 'object' || node === null) return node
  if (Array.isArray(node)) return node.map(dereference)
  const { $ref, ...rest } = node as { $ref?: string }
  const own = Object.fromEntries(Object.entries(rest).map(([name, value]) => [name, dereference(value)]))
  if ($ref === undefined) return own
  const target = dereference(
    $ref
      .split('/')
      .slice(1)
      .reduce((at, name) => at[name] as typeof FILE, FILE),
  )
  return Object.keys(own).length === 0 ? target : { ...own, allOf: [target] }
}

const PATHS = dereference(FILE['paths']) as Readonly<Record<string, PathItem>>
const OPERATIONS = Object.entries(PATHS).flatMap(([template, item]) =>
  Object.entries(item)
    .filter(([name]) => name !== 'parameters' && name !== 'description')
    .map(([name, operation]) => {
      const { parameters = [], ...rest } = operation as Operation
      const resource = template.split('/')[4]!
      const method = name.toUpperCase()
      return {
        ...rest,
        name: `${method} ${resource}`,
        method,
        resource,
        parameters: [...item.parameters, ...parameters],
      }
    }),
)

/** The description of the file covers these. */
const GENERAL_HEADERS =
  /^(?:cache-control|content-(?:type|length|security-policy)|x-content-type-options|cross-origin-resource-policy)$/

const ajv = new Ajv2020({ validateFormats: false, strictTypes: false })

function expectValid(schema: Schema, value: unknown, what: string): void {
  expect(ajv.validate(schema, value) ? [] : ajv.errors, `${what}: ${JSON.stringify(value)}`).toEqual([])
}

function expectDocumented(
  documented: Documented | undefined,
  headers: Headers,
  body: string | null,
  what: string,
): void {
  expect(documented, `${what} is not documented`).toBeDefined()
  const unknown = new Set([...headers.keys()].filter((name) => !GENERAL_HEADERS.test(name)))
  for (const [name, { required = false, schema }] of Object.entries(documented!.headers ?? {})) {
    const value = headers.get(name)
    unknown.delete(name.toLowerCase())
    if (value === null) expect(required, `${what} lacks ${name}`).toBe(false)
    else expectValid(schema, schema.type === 'integer' ? Number(value) : value, `${what}, ${name}`)
  }
  expect([...unknown], `${what} has undocumented headers`).toEqual([])
  if (body === null) return
  const { content } = documented!
  if (content === undefined) {
    expect(body, what).toBe('')
    return
  }
  const type = headers.get('content-type')!
  const media = content[type] ?? content['*/*']
  expect(media, `${what} has the type ${type}`).toBeDefined()
  if (media!.schema) expectValid(media!.schema, type === 'application/json' ? JSON.parse(body) : body, what)
}

/** Below /v1/topics. Each of them exists. */
const TARGETS: Readonly<Record<string, string>> = {
  records: 'orders/records',
  keys: 'orders/keys/kept',
  streams: 'chats/streams/kept',
}

describe('the OpenAPI file', () => {
  let cluster: TestCluster
  let client: Client
  let handler: Handler
  const handlerWith = (options: Partial<HandlerOptions>): Handler =>
    createHandler({
      client,
      topics: ['orders', 'plain'],
      streams: ['chats'],
      authorize: () => true,
      longPoll: '100ms',
      eraseExpired: false,
      ...options,
    })

  beforeAll(async () => {
    cluster = await startCluster({ brokers: 1, settings: { login: 'required' } })
    client = cluster.client()
    const configs = { 'max.message.bytes': '4096' }
    for (const name of ['orders', 'chats', 'plain'])
      await client.admin.createTopic({ name, partitions: 1, keyIndex: name !== 'plain', configs })
    handler = handlerWith({})
  })
  afterAll(async () => {
    await handler.close()
    await cluster.stop()
  })

  it('the validator -> valid OpenAPI 3.1', async () => {
    const validator = new Validator()
    expect(await validator.validate(parse(TEXT))).toEqual({ valid: true })
    expect(validator.version).toBe('3.1')
  })

  it.each(Object.keys(TARGETS))('%s: another method -> Allow lists the documented ones', async (resource) => {
    const response = await handler(
      new Request(`http://h/v1/topics/${TARGETS[resource]}`, { method: 'PATCH' }),
    )
    const methods = OPERATIONS.filter((one) => one.resource === resource).map(({ method }) => method)
    expect([response.status, response.headers.get('allow')]).toEqual([405, methods.join(', ')])
  })

  it('every error of the handler and of the client -> a documented response, and no other code is listed', () => {
    const thrown = [
      new Error('a bug'),
      ...Object.keys(HTTP_ERRORS).map(
        (code) => new HttpError(code as 'BUSY', '', code === 'METHOD_NOT_ALLOWED' ? { allow: 'GET' } : {}),
      ),
      ...Object.keys(ERRORS).flatMap((code) =>
        [true, false].map((definite) => new VltavaError(code as ErrorName, undefined, { definite })),
      ),
    ]
    const responses: Operation['responses'] = Object.assign({}, ...OPERATIONS.map((one) => one.responses))
    const given = new Set<string>()
    for (const failure of thrown.flatMap((error) => [toFailure(error, true), toFailure(error, false)])) {
      const { status, headers, body } = failureReply(failure)
      given.add(`${status} ${failure.code}`)
      expectDocumented(responses[status], new Headers(headers), body as string, `${status} ${failure.code}`)
    }
    const listed = Object.entries(responses).flatMap(([status, { content }]) =>
      (content?.['application/json']?.schema?.properties?.code?.enum ?? []).map(
        (code) => `${status} ${code}`,
      ),
    )
    expect(listed.filter((one) => !given.has(one))).toEqual([])
    expect(Object.keys(HTTP_ERRORS).filter((code) => !TEXT.includes(code))).toEqual([])
  })

  it('requests for every operation and status -> the documented parameters, headers and schemas, and nothing else', async () => {
    const unseen = new Set(
      OPERATIONS.flatMap(({ name, responses }) =>
        Object.keys(responses).map((status) => `${name} ${status}`),
      ),
    )
    const unused = new Set(
      OPERATIONS.flatMap(({ name, parameters }) =>
        parameters.filter((one) => one.in !== 'path').map((one) => `${name} ${one.name.toLowerCase()}`),
      ),
    )
    type Options = { headers?: Record<string, string>; body?: string | ReadableStream | null; via?: Handler }
    const call = async (
      status: number,
      line: string,
      { via = handler, ...init }: Options = {},
    ): Promise<Headers> => {
      const [method, path] = line.split(' ') as [string, string]
      const url = new URL(`http://h/v1/topics/${path}`)
      const operation = OPERATIONS.find(({ name }) => name === `${method} ${url.pathname.split('/')[4]}`)!
      const request = new Request(url, {
        method,
        duplex: 'half',
        ...(operation.requestBody && { body: 'a' }),
        ...init,
      })
      const response = await via(request)
      const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader()
      // Every body here has one chunk, except for events, which would not end.
      const body = (await reader?.read())?.value ?? ''
      await reader?.cancel()
      expect(response.status, `${line}: ${body}`).toBe(status)
      expectDocumented(
        operation.responses[status],
        response.headers,
        method === 'HEAD' ? null : body,
        `${line} ${status}`,
      )
      unseen.delete(`${operation.name} ${status}`)
      for (const name of status < 400 ? [...url.searchParams.keys(), ...request.headers.keys()] : []) {
        const names = ['content-type', ...operation.parameters.map((one) => one.name.toLowerCase())]
        expect(names, line).toContain(name)
        unused.delete(`${operation.name} ${name}`)
      }
      return response.headers
    }
    const sent = (headers: Record<string, string>, rest: Options = {}): Options => ({ headers, ...rest })

    // Records and keys.
    const lines = sent({ 'content-type': 'application/x-ndjson' }, { body: '1\n2\n' })
    for (const options of [{}, lines]) {
      await call(200, 'POST plain/records', options)
      await call(202, 'POST plain/records?delay=1h', options)
    }
    await call(200, 'GET plain/records?partition=0')
    for (const write of ['POST orders/records?key=k', 'PUT orders/keys/k']) {
      const etag = (await call(200, write, sent({ 'if-none-match': '*', 'idempotency-key': write }))).get(
        'etag',
      )!
      for (const method of ['GET', 'HEAD']) {
        await call(200, `${method} orders/keys/k`)
        await call(304, `${method} orders/keys/k`, sent({ 'if-none-match': etag }))
      }
      await call(200, write, sent({ 'if-match': etag }))
      for (const line of [write, 'DELETE orders/keys/k']) await call(412, line, sent({ 'if-match': etag }))
      await call(204, 'DELETE orders/keys/k', sent({ 'if-match': '*', 'idempotency-key': `after ${write}` }))
    }
    await call(204, 'DELETE orders/keys/absent', sent({ 'if-none-match': '*' }))
    await call(200, 'PUT orders/keys/erased', sent({ 'idempotency-key': 'once' }))
    await client.topic('orders', { value: text() }).erase('erased')
    for (const write of [
      'POST orders/records?key=erased',
      'PUT orders/keys/erased',
      'DELETE orders/keys/erased',
    ])
      await call(409, write, sent({ 'idempotency-key': 'once' }))
    await call(200, 'PUT orders/keys/kept')
    await call(405, 'DELETE orders/keys/kept', {
      via: handlerWith({ topics: [client.topic('orders', { value: text() })] }),
    })

    // Streams.
    const producer = (epoch: number, seq: number, more = {}): Options =>
      sent({ 'producer-id': 'p', 'producer-epoch': `${epoch}`, 'producer-seq': `${seq}`, ...more })
    await call(201, 'PUT chats/streams/kept', { headers: { 'if-none-match': '*' } })
    for (const status of [201, 200])
      await call(status, 'PUT chats/streams/a/b', sent({ 'stream-ttl': '3600' }))
    await call(409, 'PUT chats/streams/a/b')
    await call(412, 'PUT chats/streams/a/b', sent({ 'if-none-match': '*' }))
    for (const status of [200, 204])
      await call(status, 'POST chats/streams/a/b', producer(1, 0, { 'stream-seq': 'a' }))
    await call(403, 'POST chats/streams/a/b', producer(0, 0))
    await call(409, 'POST chats/streams/a/b', producer(1, 5))
    await call(204, 'POST chats/streams/a/b', sent({ 'stream-closed': 'true' }))
    await call(409, 'POST chats/streams/a/b')
    const closed = {
      'content-type': 'image/png',
      'stream-closed': 'true',
      'stream-expires-at': new Date(cluster.now() + 3_600_000).toISOString(),
    }
    await call(201, 'PUT chats/streams/closed', sent(closed))
    for (const path of ['a/b', 'closed']) {
      for (const method of ['GET', 'HEAD']) await call(200, `${method} chats/streams/${path}`)
      await call(200, `GET chats/streams/${path}?offset=-1&live=sse`)
    }
    await call(204, 'DELETE chats/streams/a/b')
    await client.topic('chats', { value: text() }).send('a plain record', { key: 'foreign' })
    for (const method of ['GET', 'HEAD']) await call(409, `${method} chats/streams/foreign`)

    // The read modes.
    for (const [read, other] of [
      ['GET orders/records?key=kept&', 'GET orders/records?key=k&'],
      ['GET chats/streams/kept?', 'GET chats/streams/closed?'],
    ] as const) {
      const page = await call(200, read)
      const end = page.get('stream-next-offset')!
      await call(304, read, sent({ 'if-none-match': page.get('etag')! }))
      await call(200, `${read}offset=-1&live=long-poll`)
      await call(204, `${read}offset=${end}&live=long-poll&cursor=1`)
      await call(200, `${read}live=sse`, sent({ 'last-event-id': end }))
      await call(204, `${read}live=sse`, sent({ 'last-event-id': `${end}~end` }))
      await call(410, `${other}offset=${end}`)
    }

    // The errors that operations share.
    const stopped = handlerWith({})
    await stopped.close()
    const refusing = {
      401: handlerWith({ client: cluster.client({ auth: { token: 'not a token' } }) }),
      403: handlerWith({ authorize: () => false }),
      500: handlerWith({ authorize: () => Promise.reject(new Error('the database is down')) }),
      503: stopped,
    }
    const withClientError = async (
      error: VltavaError,
      methods: readonly ('append' | 'get')[],
      run: () => Promise<unknown>,
    ): Promise<void> => {
      const spies = [
        vi.spyOn(OneShotReader.prototype, 'read'),
        ...methods.map((name) => vi.spyOn(KeyClient.prototype, name)),
      ]
      for (const spy of spies) spy.mockRejectedValue(error)
      await run().finally(() => {
        for (const spy of spies) spy.mockRestore()
      })
    }
    for (const { method, resource, requestBody } of OPERATIONS) {
      const line = `${method} ${TARGETS[resource]}`
      const fresh = method === 'PUT' ? `${line}-not` : line
      for (const [status, via] of Object.entries(refusing)) await call(Number(status), line, { via })
      await call(400, line.replace(' ', ' %ff'))
      await call(404, line.replace(' ', ' no-'))
      await withClientError(new VltavaError('UNSUPPORTED_VERSION'), ['append', 'get'], () =>
        call(501, line, { via: handlerWith({}) }),
      )
      if (method === 'GET' || method === 'HEAD') {
        await call(200, line, sent({ 'if-match': '*' }))
        await call(412, line, sent({ 'if-match': '"another"' }))
        continue
      }
      await withClientError(new VltavaError('REQUEST_TIMED_OUT'), ['append'], () => call(504, fresh))
      if (requestBody === undefined) continue
      await call(413, line, { body: 'a'.repeat(5_000) })
      await call(415, line, sent({ 'content-encoding': 'gzip' }))
      // The handler sets the timer of a body just before it reads. That checks the permission, and sets the timer that ends the wait.
      const timers = vi.spyOn(contextOf(client).environment.clock, 'setTimer')
      const pull = (): void => {
        for (let count = 0; count < 2; count++) timers.mock.lastCall![1]()
      }
      const late = new ReadableStream({ pull }, { highWaterMark: 0 })
      await call(408, line, { body: late }).finally(() => timers.mockRestore())
    }
    expect({ unseen: [...unseen], unused: [...unused] }).toEqual({ unseen: [], unused: [] })
  })
})
