// Code that compiled with 0.3.0, around the signatures that have changed since. The type check proves it; nothing runs.
import { vi } from 'vitest'
import { z } from 'zod'
import type { Reader, ReaderRecordsOptions, ReaderTopic } from '../../../src/client/reader.ts'
import {
  type Client,
  type Delayed,
  type ExactlyOnceWorkerOptions,
  type FailedAttempt,
  json,
  type Producer,
  type QueueHandler,
  type QueueWorkerOptions,
  type Receipt,
  type RecordStream,
  type RecordsOptions,
  type SendOptions,
  type Topic,
  text,
  type WorkerOptions,
  type WorkerTransaction,
} from '../../../src/index.ts'

interface Order {
  readonly cents: number
}
type Orders = Topic<Order, number>

export function optionsInVariables<Value, Key>(
  topic: Topic<Value, Key>,
  handler: QueueHandler<Value, Key>,
  options: {
    read: RecordsOptions
    consume: WorkerOptions
    once: ExactlyOnceWorkerOptions
    work: QueueWorkerOptions
  },
): void {
  topic.records(options.read)
  topic.records({ ...options.read, follow: false })
  topic.consume('g', handler, options.consume)
  topic.consume('g', ({ tx }) => tx, options.once)
  topic.consume('g', handler, { onError: (_error, failure: FailedAttempt) => failure.offset })
  topic.work('g', handler, options.work)
  topic.work('g', () => 1, { ...options.work, concurrency: 2 })
  topic.work('g', handler, JSON.parse('{}'))
}

export function readers(reader: Reader, options: ReaderRecordsOptions): ReaderTopic<Order, number> {
  reader.topic('a', { key: json<number>(), value: text() }).records(options)
  return reader.topic('a', { key: text(z.string().transform(Number)), value: json<Order>() })
}

export function derivedTypes(orders: Orders, args: Parameters<Orders['work']>, receipt: Receipt): unknown {
  orders.work(...args)
  const stream: RecordStream<Order, number> = orders.records()
  const wider: Topic<unknown, unknown>[] = [orders]
  vi.spyOn(orders, 'send').mockResolvedValue(receipt)
  return [stream, wider]
}

export async function sends(
  client: Client,
  orders: Orders,
  delayed: Delayed,
  tx: WorkerTransaction,
): Promise<unknown> {
  const producer: Producer = client.producer()
  const [order, record] = [{ cents: 1 }, { topic: 'a', value: 'v' }]
  const send: (order: Order, options?: SendOptions<number>) => Promise<Receipt> = orders.send.bind(orders)
  const timerId: string = await orders.send(order, { ...delayed, key: 1 })
  const output: Promise<void> = orders.send(order, { tx, key: 1 })
  const request = { signal: new AbortController().signal, id: 'r' }
  const receipts: Receipt[] = [
    await producer.send(record, request),
    ...(await orders.sendAll([{ value: order }], request)),
  ]
  return [send, timerId, output, receipts]
}
