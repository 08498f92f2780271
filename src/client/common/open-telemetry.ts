// The option `tracing`, and the part of `@opentelemetry/api` that the client uses. The types are declared here, because the
// package is an optional peer and the client's declarations must compile without it.
import type { Option } from './options.ts'

export type SpanAttributes = Record<string, string | number | boolean>

export interface Span {
  setAttributes(attributes: SpanAttributes): unknown
  setStatus(status: { code: number; message?: string }): unknown
  recordException(exception: Error | string): unknown
  end(): unknown
}

export interface Tracer {
  startSpan(name: string, options: object, context?: unknown): Span
}

/** The module `@opentelemetry/api`, as imported with `import * as api`. */
export interface OpenTelemetryApi {
  /** The empty context. */
  readonly ROOT_CONTEXT: unknown
  /** The trace API. */
  readonly trace: {
    getTracer(name: string, version?: string): Tracer
    setSpan(context: unknown, span: Span): unknown
    getSpanContext(context: unknown): unknown
  }
  /** The context API. */
  readonly context: {
    active(): unknown
    with<T>(context: unknown, run: () => T): T
  }
  /** The propagation API. */
  readonly propagation: {
    inject(context: unknown, carrier: unknown): void
    extract(context: unknown, carrier: unknown): unknown
  }
}

export const TRACING_OPTION: Option<OpenTelemetryApi | boolean> = {
  fallback: { value: true },
  allowed: 'true, false, or the module @opentelemetry/api',
  check: (value) =>
    typeof value === 'boolean' ||
    typeof (value as Partial<OpenTelemetryApi> | null)?.trace?.getTracer === 'function',
}
