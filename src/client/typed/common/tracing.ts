// Creates the spans of typed topics by OpenTelemetry's conventions for messaging, and carries their context in record headers.
import type { Log } from '../../../base/log.ts'
import { isError } from '../../../base/type-checks.ts'
import { VERSION } from '../../../base/version.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { OpenTelemetryApi, Span, SpanAttributes, Tracer } from '../../common/client-options.ts'
import { showValue } from '../../common/options.ts'
import type { ConsumerRecord, ProducerRecord, Receipt } from '../../common/records.ts'
import { RetryLater } from '../../queues/retry-later.ts'

const SPAN_KIND_PRODUCER = 3
const SPAN_KIND_CONSUMER = 4
const STATUS_ERROR = 2
/** The most links that the span of a batch gets. By default, OpenTelemetry's SDK keeps no more than that. */
const LINKS_MAX = 128

type TracedRecord = Pick<ConsumerRecord, 'topic' | 'partition' | 'offset'> & { readonly headers: unknown }

interface TracedAttempt {
  readonly group: string
  readonly attempt: number
}

export interface TracingOptions {
  /** The client's option `tracing`. */
  readonly setting: OpenTelemetryApi | boolean
  readonly isSdkRegistered?: (() => boolean) | undefined
  /** Loads an optional package, or throws. Absent where packages cannot be loaded at run time. */
  readonly loadPackage?: ((name: string) => unknown) | undefined
}

export interface SendSpan {
  /** Adds the span's context to the record's headers. */
  readonly inject: (record: ProducerRecord) => ProducerRecord
  /** Ends the span with the outcome of the send, which adds a receipt's position or a timer's id to it. */
  readonly endAfter: <T extends object | string | undefined>(sending: Promise<T>) => Promise<T>
}

export class Tracing {
  readonly #options: TracingOptions
  readonly #log: Log
  readonly #clientId: string
  /** null if tracing is off; undefined until an SDK is registered. */
  #api: OpenTelemetryApi | null | undefined

  constructor(options: TracingOptions, log: Log, clientId: string) {
    const { setting } = options
    this.#options = options
    this.#log = log
    this.#clientId = clientId
    this.#api = setting === true ? undefined : setting || null
  }

  /** Checked for each record, because an application may start its SDK after it has created the client. */
  get isEnabled(): boolean {
    if (this.#api === undefined && this.#options.isSdkRegistered?.() === true) this.#api = this.#loadApi()
    return this.#api !== undefined && this.#api !== null
  }

  /** @param batchCount the number of records in `sendAll`; null for `send`. */
  startSend(topic: string, batchCount: number | null): SendSpan | null {
    return this.isEnabled ? this.#startSend(this.#api!, topic, batchCount) : null
  }

  /** Runs one attempt of a handler in a span that continues the trace of the record's producer. Requires `isEnabled`. */
  async process(
    record: TracedRecord,
    attempt: TracedAttempt & { readonly isQueue: boolean },
    run: () => unknown,
  ): Promise<void> {
    const api = this.#api!
    // Start from the root: the active context belongs to whichever code happened to wake the worker.
    const parent = api.propagation.extract(api.ROOT_CONTEXT, record.headers)
    const creation = api.trace.getSpanContext(parent)
    const attributes = this.#processAttributes(record, attempt)
    const links = creation === undefined ? [] : [{ context: creation }]
    const span = tracerOf(api).startSpan(
      `process ${record.topic}`,
      { kind: SPAN_KIND_CONSUMER, attributes, links },
      parent,
    )
    await endAfter(span, () => api.context.with(api.trace.setSpan(parent, span), run), attempt.isQueue)
  }

  /** A span has only one parent, so that of a batch starts a trace and links to the records' sends. Requires `isEnabled`. */
  async processBatch(
    records: readonly TracedRecord[],
    attempt: TracedAttempt,
    run: () => unknown,
  ): Promise<void> {
    const api = this.#api!
    const root = api.ROOT_CONTEXT
    const links = new Map<string, { readonly context: unknown }>()
    for (const { headers } of records) {
      const context = api.trace.getSpanContext(api.propagation.extract(root, headers))
      if (context !== undefined) links.set((context as { readonly spanId: string }).spanId, { context })
      if (links.size === LINKS_MAX) break
    }
    const first = records[0]!
    const attributes = this.#processAttributes(first, attempt)
    attributes['messaging.batch.message_count'] = records.length
    const options = { kind: SPAN_KIND_CONSUMER, attributes, links: [...links.values()] }
    const span = tracerOf(api).startSpan(`process ${first.topic}`, options, root)
    await endAfter(span, () => api.context.with(api.trace.setSpan(root, span), run))
  }

  #processAttributes(record: TracedRecord, { group, attempt }: TracedAttempt): SpanAttributes {
    return {
      ...this.#attributes('process', record.topic),
      ...locationAttributes(record),
      'messaging.consumer.group.name': group,
      'messaging.vltava.attempt': attempt,
    }
  }

  #startSend(api: OpenTelemetryApi, topic: string, batchCount: number | null): SendSpan {
    const attributes = this.#attributes('send', topic)
    if (batchCount !== null) attributes['messaging.batch.message_count'] = batchCount
    const span = tracerOf(api).startSpan(`send ${topic}`, { kind: SPAN_KIND_PRODUCER, attributes })
    const carrier: Record<string, string> = {}
    api.propagation.inject(api.trace.setSpan(api.context.active(), span), carrier)
    const added = Object.entries(carrier).map(([key, value]) => ({ key, value }))
    return {
      inject: (record) => {
        const { headers = [] } = record
        // The conventions leave a context that the application has set as it is.
        if (headers.some(({ key }) => key === 'traceparent')) return record
        const missing = added.filter(({ key }) => headers.every((header) => header.key !== key))
        return { ...record, headers: [...headers, ...missing] }
      },
      endAfter: (sending) =>
        endAfter(span, async () => {
          const result = await sending
          if (typeof result === 'string') span.setAttributes({ 'messaging.vltava.timer.id': result })
          else if (result !== undefined && 'offset' in result)
            span.setAttributes(locationAttributes(result as Receipt))
          return result
        }),
    }
  }

  #attributes(operation: 'send' | 'process', topic: string): SpanAttributes {
    return {
      'messaging.system': 'vltava',
      'messaging.operation.name': operation,
      'messaging.operation.type': operation,
      'messaging.destination.name': topic,
      'messaging.client.id': this.#clientId,
    }
  }

  #loadApi(): OpenTelemetryApi | null {
    try {
      const api = this.#options.loadPackage?.('@opentelemetry/api')
      if (api !== undefined) return api as OpenTelemetryApi
    } catch {
      // A bundle has no node_modules to load it from.
    }
    const detail =
      'OpenTelemetry is set up, but the client cannot load @opentelemetry/api. Pass that module as the option "tracing", or set it to false.'
    this.#log.warn('tracing-unavailable', { detail })
    return null
  }
}

/** Not cached: a tracer stays bound to its provider, and tests replace that. */
function tracerOf(api: OpenTelemetryApi): Tracer {
  return api.trace.getTracer('vltava', VERSION)
}

function locationAttributes({ partition, offset }: Pick<Receipt, 'partition' | 'offset'>): SpanAttributes {
  return { 'messaging.destination.partition.id': String(partition), 'messaging.vltava.offset': offset }
}

/**
 * Runs `run`, and then ends the span. With `honorsRetryLater`, which is set for queues, a thrown `RetryLater` does not count as an error.
 */
async function endAfter<T>(span: Span, run: () => T, honorsRetryLater = false): Promise<Awaited<T>> {
  try {
    return await run()
  } catch (thrown) {
    if (honorsRetryLater && thrown instanceof RetryLater) {
      span.setAttributes({ 'messaging.vltava.outcome': 'retry-later' })
      throw thrown
    }
    const error = isError(thrown) ? thrown : null
    const message = error?.message ?? showValue(thrown)
    span.setAttributes({
      'error.type': thrown instanceof VltavaError ? thrown.code : (error?.name ?? '_OTHER'),
    })
    span.recordException(error ?? message)
    span.setStatus({ code: STATUS_ERROR, message })
    throw thrown
  } finally {
    span.end()
  }
}
