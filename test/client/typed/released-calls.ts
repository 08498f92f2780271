// Code that compiled with 0.4.0 or 0.5.0, around the methods that infer their result from their arguments. The type check proves it;
// nothing runs.
import {
  type AbortOptions,
  type AppendReceipt,
  type Client,
  type Consumer,
  type ConsumerOptions,
  type Delayed,
  type Duration,
  type GroupConsumer,
  type GroupConsumerOptions,
  type OutgoingRecord,
  type Producer,
  type Receipt,
  type SendOptions,
  type Topic,
  type Transaction,
  UNCHANGED,
  type Unchanged,
  type WorkerOptions,
} from '../../../src/index.ts'

interface Order {
  readonly type: 'placed' | 'paid'
}
declare const client: Client
declare const producer: Producer
declare const tx: Transaction
declare const orders: Topic<Order>
declare const counts: Topic<number>
declare const order: Order
declare const record: { topic: string; value: string }
declare const receipt: AppendReceipt
declare const isLater: boolean

const read = <T>(value: T): T => value

export const genericCallers = [
  <O extends SendOptions>(options?: O): Promise<Receipt> => orders.send(order, options),
  <O extends SendOptions>(options: O): Promise<Receipt[]> => orders.sendAll([{ value: order }], options),
  <O extends AbortOptions>(options: O): Promise<Receipt> => producer.send(record, options),
  <O extends AbortOptions>(options: O): Promise<string> => orders.send(order, { ...options, delay: 5 }),
  <O extends Delayed>(options: O): Promise<string> => orders.send(order, options),
  <Id extends string>(id: Id): Promise<AppendReceipt> => orders.send(order, { id }),
  <D extends Duration>(delay: D): Promise<string> => orders.send(order, { delay }),
  <T extends Transaction>(given: T): Promise<Receipt> => orders.send(order, { tx: given }),
  <R extends OutgoingRecord<Order>>(records: R[]): Promise<Receipt[]> => orders.sendAll(records),
  <V, K>(topic: Topic<V, K>, value: V, key: K): Promise<Receipt> => topic.send(value, { key }),
  <G extends string>(group: G): GroupConsumer => client.consumer({ group, topics: ['a'] }),
  <O extends WorkerOptions<Order>>(options: O) => orders.consume('g', ({ value }) => value.type, options),
  async <V>(topic: Topic<V>, change: (value: V | null) => V) => (await topic.update('k', change)).offset,
  async <V>(topic: Topic<V>, change: (value: V | null) => V | Unchanged) => {
    const result = await topic.update('k', change)
    return result.unchanged ? result.version : result.offset
  },
]

export async function unions(
  either: Topic<Order> | Topic<object>,
  method: 'consume' | 'work',
  options: SendOptions | Delayed,
): Promise<void> {
  read<Receipt>(await either.send(order, { key: 'k' }))
  read<string[]>(await either.sendAll([{ value: order }], { delay: 5 }))
  orders[method]('g', ({ value }) => value.type, { concurrency: 2 })
  for (const result of [
    await orders.send(order, isLater ? { delay: 5 } : undefined),
    await orders.send(order, options),
  ])
    read<number>(typeof result === 'string' ? result.length : result.offset)
  // @ts-expect-error it may be a receipt
  read<string>(await orders.send(order, isLater ? { delay: 5 } : undefined))
}

export async function looseArguments(json: string, optional: { delay?: number }): Promise<void> {
  read<string>(await orders.send(order, { delay: JSON.parse(json) }))
  read<AppendReceipt>(await orders.send(order, { id: JSON.parse(json) }))
  read<Receipt[]>(await orders.sendAll([1].map(() => ({ value: { type: 'paid' } }))))
  read<Receipt>(await Promise.resolve(order).then(orders.send.bind(orders)))
  read<GroupConsumer>(client.consumer(JSON.parse(json)))
  orders.consume('g', (job) => job.tx, JSON.parse(json))
  // @ts-expect-error a transaction returns a timer id only for a certain delay
  await tx.send(record, optional)
}

export const interfaces: [
  Pick<Transaction, 'send'>,
  { send(value: Order, options: { delay: Duration }): Promise<string>; send(value: Order): Promise<Receipt> },
  { sendAll: (records: { value: Order; id: string }[]) => Promise<AppendReceipt[]> },
  { consumer(options: GroupConsumerOptions): GroupConsumer; consumer(options: ConsumerOptions): Consumer },
] = [producer, orders, orders, client]

const stored = new Map<string, number>()

export const updates: (typeof counts.update)[] = [
  (key, change, options) => counts.update(key, change, options),
  async (key, change) => {
    const value = await change(stored.get(key) ?? null)
    stored.set(key, value)
    return { ...receipt, value }
  },
  async (_, change) => {
    const value = await change(null)
    return { ...receipt, value: value === UNCHANGED ? 0 : value }
  },
]

export function derivedHandlers(results: Topic<unknown>): void {
  const plain: Parameters<typeof counts.work>[1] = ({ value }) => value
  counts.work('g', plain)
  const reporting: Parameters<typeof counts.work>[1] = ({ progress }) => progress('begun')
  counts.work('g', reporting, { results })
}
