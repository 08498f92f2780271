// Runs against the real SDK, which registers itself for the whole process.

import * as api from '@opentelemetry/api'
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node'
import { afterEach, describe, expect, it, onTestFinished } from 'vitest'
import { silentLog } from '../../../../src/base/log.ts'
import { RetryLater } from '../../../../src/client/queues/retry-later.ts'
import { text } from '../../../../src/client/typed/codecs/schema-codecs.ts'
import { Tracing } from '../../../../src/client/typed/common/tracing.ts'
import { isTracingSdkRegistered as isSdkRegistered } from '../../../../src/io/platform/web/open-telemetry-sdk.ts'
import { startCluster } from '../../../../src/testing/index.ts'
import { toArray } from '../../../support/promises.ts'
import { logOfWarnings, ordersOf, withIds } from '../../shop.ts'

function startSdk() {
  const exporter = new InMemorySpanExporter()
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register()
  return (name: string) => exporter.getFinishedSpans().filter((span) => span.name === name)
}

async function start(options = {}) {
  const cluster = await startCluster({ brokers: 1 })
  onTestFinished(() => cluster.stop())
  const client = cluster.client(options)
  const orders = ordersOf({ client })
  await orders.create()
  const storedHeaders = async () =>
    (await toArray(orders.records({ follow: false }))).map(({ headers }) => headers)
  return { client, orders, storedHeaders }
}

afterEach(() => {
  for (const part of [api.trace, api.context, api.propagation]) part.disable()
})

describe('tracing', () => {
  it('a send in a transaction, and the output of an exactlyOnce handler -> one trace', async () => {
    const { client, orders, storedHeaders } = await start()
    const spans = startSdk()
    await client.transaction((tx) => orders.sendAll(withIds(1), { tx }))
    const finished = new AbortController()
    await orders.consume('billing', ({ tx }) => orders.send({ id: 2 }, { tx }).then(() => finished.abort()), {
      from: 'beginning',
      exactlyOnce: true,
      signal: finished.signal,
    }).done
    const [input, output] = spans('send orders').map((span) => span.spanContext())
    expect(await storedHeaders()).toEqual(
      [input, output].map((span) => ({ traceparent: `00-${input!.traceId}-${span!.spanId}-01` })),
    )
  })

  it('a batch -> one span that links to each send, and another for an undecodable record', async () => {
    const { client, orders } = await start()
    const spans = startSdk()
    await orders.sendAll(withIds(0, 1))
    await orders.send({ id: 2 })
    await client.producer().send({ topic: 'orders', value: 'no JSON' })
    const handler = (): void => api.trace.getTracer('sink').startSpan('insert').end()
    await expect(orders.consumeBatches('billing', handler, { from: 'beginning' }).done).rejects.toThrow(
      'offset 3',
    )
    const [batch, undecodable] = spans('process orders')
    expect(batch!.attributes).toMatchObject({
      'messaging.batch.message_count': 3,
      'messaging.vltava.offset': 0,
    })
    expect(batch!.links.map(({ context }) => context.spanId)).toEqual(
      spans('send orders').map((span) => span.spanContext().spanId),
    )
    expect(spans('insert')[0]!.spanContext().traceId).toBe(batch!.spanContext().traceId)
    expect(undecodable!.attributes).toMatchObject({
      'error.type': 'DECODE_FAILED',
      'messaging.vltava.offset': 3,
    })
  })

  it('appends, ids and updates -> a span for each call, whose context is in its records', async () => {
    const { client } = await start()
    const notes = client.topic('notes', { value: text() })
    await notes.create({ partitions: 1, configs: { 'key.index': 'true' } })
    const spans = startSdk()
    await notes.append('a', ['1', '2'])
    await notes.sendAll([{ value: '3', id: 'i' }])
    await notes.update('a', () => '4')
    await notes.append('a', ['5'], { ifVersion: null }).catch(() => {})
    const sends = spans('send notes')
    const records = await toArray(notes.records({ follow: false }))
    expect(records.map(({ headers }) => headers['traceparent']!.split('-')[2])).toEqual(
      [0, 0, 1, 2].map((i) => sends[i]!.spanContext().spanId),
    )
    expect(sends[3]!.attributes['error.type']).toBe('CONDITION_FAILED')
  })

  it('a delayed send -> its span names the timer, and the published record has its context', async () => {
    const { orders } = await start()
    const spans = startSdk()
    const timerId = await orders.send({ id: 1 }, { delay: 0 })
    const [span] = spans('send orders')
    const { traceId, spanId } = span!.spanContext()
    expect(span!.attributes['messaging.vltava.timer.id']).toBe(timerId)
    for await (const { headers } of orders.records({ from: 'beginning' })) {
      expect(headers['traceparent']).toBe(`00-${traceId}-${spanId}-01`)
      break
    }
  })

  it("each attempt of a queue worker -> a span in the send's trace", async () => {
    const { orders } = await start()
    const spans = startSdk()
    await orders.send({ id: 1 })
    const handler = ({ attempt }: { readonly attempt: number }): void => {
      if (attempt === 1) throw new Error('busy')
    }
    await orders.work('senders', handler, { limit: 2, retry: { backoff: 0 }, deadLetter: false }).done
    const { traceId } = spans('send orders')[0]!.spanContext()
    expect(
      spans('process orders').map((span) => [
        span.spanContext().traceId,
        span.attributes['messaging.vltava.attempt'],
        span.status.code,
      ]),
    ).toEqual([
      [traceId, 1, api.SpanStatusCode.ERROR],
      [traceId, 2, api.SpanStatusCode.UNSET],
    ])
  })

  it('RetryLater -> no error in a queue, and one in a consumer group', async () => {
    const { orders } = await start()
    const spans = startSdk()
    await orders.send({ id: 1 })
    const handler = () => Promise.reject(new RetryLater('1m'))
    await orders.work('senders', handler, { limit: 1, deadLetter: false }).done
    await expect(
      orders.consume('billing', handler, { from: 'beginning', retry: { attempts: 1 } }).done,
    ).rejects.toThrow(/RetryLater/)
    expect(
      spans('process orders').map(({ status, attributes }) => [
        status.code,
        attributes['messaging.vltava.outcome'],
      ]),
    ).toEqual([
      [api.SpanStatusCode.UNSET, 'retry-later'],
      [api.SpanStatusCode.ERROR, undefined],
    ])
  })

  it('a request, its send, each attempt and the work in the handler -> one trace', async () => {
    const { orders } = await start({ clientId: 'shop' })
    const spans = startSdk()
    const tracer = api.trace.getTracer('test')
    await tracer.startActiveSpan('request', async (request) => {
      await orders.send({ id: 1 })
      request.end()
    })
    const finished = new AbortController()
    const worker = orders.consume(
      'billing',
      async ({ attempt }) => {
        await Promise.resolve()
        if (attempt === 1) throw new RangeError('busy')
        tracer.startSpan('charge').end()
        finished.abort()
      },
      { from: 'beginning', retry: { backoff: 0 }, signal: finished.signal },
    )
    await worker.done

    const [request, send, failed, processed, charge] = [
      'request',
      'send orders',
      'process orders',
      'charge',
    ].flatMap(spans)
    const parents = [send, failed, processed, charge].map((span) => span!.parentSpanContext?.spanId)
    expect(parents).toEqual([request, send, send, processed].map((span) => span!.spanContext().spanId))
    expect(charge!.spanContext().traceId).toBe(request!.spanContext().traceId)
    expect(processed!.links.map(({ context }) => context.spanId)).toEqual([send!.spanContext().spanId])
    const common = {
      'messaging.system': 'vltava',
      'messaging.client.id': 'shop',
      'messaging.destination.name': 'orders',
      'messaging.destination.partition.id': '0',
      'messaging.vltava.offset': 0,
    }
    expect([send!.kind, processed!.kind]).toEqual([api.SpanKind.PRODUCER, api.SpanKind.CONSUMER])
    expect(send!.attributes).toEqual({
      ...common,
      'messaging.operation.name': 'send',
      'messaging.operation.type': 'send',
    })
    expect(processed!.attributes).toEqual({
      ...common,
      'messaging.operation.name': 'process',
      'messaging.operation.type': 'process',
      'messaging.consumer.group.name': 'billing',
      'messaging.vltava.attempt': 2,
    })
    expect(failed).toMatchObject({
      status: { code: api.SpanStatusCode.ERROR, message: 'busy' },
      attributes: { 'error.type': 'RangeError' },
    })
  })

  it('a record without a context, and a worker started in a span -> a trace of its own', async () => {
    const { orders, storedHeaders } = await start()
    await orders.send({ id: 1 })
    expect(await storedHeaders()).toEqual([{}])
    const spans = startSdk()
    const worker = api.trace
      .getTracer('test')
      .startActiveSpan('startup', () =>
        orders.consume('billing', () => void worker.close(), { from: 'beginning' }),
      )
    await worker.done
    expect(spans('process orders')).toMatchObject([{ parentSpanContext: undefined, links: [] }])
  })

  it("sendAll -> one span in every record that lacks the application's own context; a failed send -> an error span", async () => {
    const { orders, storedHeaders } = await start({ tracing: api })
    const spans = startSdk()
    await orders.sendAll([...withIds(1, 2), { value: { id: 3 }, headers: { traceparent: 'own' } }])
    await expect(orders.send({ id: 4 }, { partition: 9 })).rejects.toThrow()
    const [batch, failed] = spans('send orders')
    const traceparent = `00-${batch!.spanContext().traceId}-${batch!.spanContext().spanId}-01`
    expect(await storedHeaders()).toEqual([{ traceparent }, { traceparent }, { traceparent: 'own' }])
    expect(batch!.attributes['messaging.batch.message_count']).toBe(3)
    expect(failed!.attributes['error.type']).toBe('UNKNOWN_TOPIC_OR_PARTITION')
  })

  it('tracing: false -> no span and no header', async () => {
    const { orders, storedHeaders } = await start({ tracing: false })
    const spans = startSdk()
    await orders.send({ id: 1 })
    expect([spans('send orders'), await storedHeaders()]).toEqual([[], [{}]])
  })

  it('no SDK -> the API is not loaded; an SDK without a loadable API -> one warning', () => {
    const loaded: string[] = []
    expect(
      new Tracing(
        { setting: true, isSdkRegistered, loadPackage: (name) => loaded.push(name) },
        silentLog,
        'a',
      ).isEnabled,
    ).toBe(false)
    expect(loaded).toEqual([])
    startSdk()
    const events: string[] = []
    const tracing = new Tracing(
      { setting: true, isSdkRegistered },
      logOfWarnings((event) => events.push(event)),
      'a',
    )
    expect([tracing.isEnabled, tracing.isEnabled, events]).toEqual([false, false, ['tracing-unavailable']])
  })
})
