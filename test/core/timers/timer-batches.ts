// Record batches as a producer writes them to the timer topic.

import { type AssignedBatchHeaderFields, BatchBuilder } from '../../../src/formats/record/batch-builder.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { TIMER_HEADERS } from '../../../src/model/timers.ts'

export const cpu = createNodeCpu()

/** The fields besides `id`, `value` and `headers` are those of TIMER_HEADERS; null leaves out the header. */
export interface TimerInput extends Partial<Record<keyof typeof TIMER_HEADERS, string | number | null>> {
  readonly id?: string | Uint8Array
  /** Default: the id. */
  readonly value?: string | null
  readonly headers?: readonly (readonly [string, string])[]
}

export const cancel = (id: string, topic = 'jobs'): TimerInput => ({ id, topic, value: null })

export function timerBatch(
  timers: readonly TimerInput[],
  timestampMs: number,
  fields: AssignedBatchHeaderFields = {},
): Uint8Array {
  const builder = new BatchBuilder({ cpu, maxBytes: 8 * 2 ** 20 })
  for (const { id, value = String(id), headers = [], ...given } of timers) {
    const control = Object.entries({ topic: 'jobs', ...given })
      .filter(([, text]) => text !== null)
      .map(([name, text]) => [TIMER_HEADERS[name as keyof typeof TIMER_HEADERS], String(text)] as const)
    builder.tryAppend({
      key: typeof id === 'string' ? cpu.encodeUtf8(id) : (id ?? null),
      value: value === null ? null : cpu.encodeUtf8(value),
      headers: [...control, ...headers].map(([key, text]) => ({ key, value: cpu.encodeUtf8(text) })),
      timestampMs,
    })
  }
  return builder.build(fields)
}
