// A cluster on virtual time for tests of transactions, and a way to delay or lose single requests.

import { onTestFinished } from 'vitest'
import {
  type Client,
  type IsolationLevel,
  type ProducerRecord,
  text,
  VltavaError,
} from '../../../src/index.ts'
import { Connection } from '../../../src/io/net/connection.ts'
import { toArray } from '../../support/promises.ts'
import { staged } from '../groups/stage.ts'

export const withTransactions: typeof staged = (options, scenario) =>
  staged(
    { ...options, settings: { 'transaction.state.log.num.partitions': 1, ...options.settings } },
    scenario,
  )

export const refund = (value: string, partition = 0): ProducerRecord => ({
  topic: 'refunds',
  partition,
  value,
})

export const textTopic = (client: Client, name: string) => client.topic(name, { value: text() })

/** The values of a topic, partition by partition. */
export async function valuesOf(
  client: Client,
  topic = 'refunds',
  isolation: IsolationLevel = 'read_committed',
): Promise<string[]> {
  const records = await toArray(textTopic(client, topic).records({ follow: false, consumer: { isolation } }))
  return records.toSorted((a, b) => a.partition - b.partition).map(({ value }) => value)
}

type Interceptor = (send: () => Promise<unknown>, body: Readonly<Record<string, unknown>>) => Promise<unknown>

export const loseRequest: Interceptor = () => Promise.reject(new VltavaError('CONNECTION_LOST'))
export const loseResponse: Interceptor = (send, body) => send().then(() => loseRequest(send, body))

/** Sees every client request until the test ends. */
export class Requests {
  readonly names: string[] = []
  readonly interceptors = new Map<string, Interceptor>()

  constructor() {
    const { names, interceptors } = this
    const original = Reflect.get(Connection.prototype, 'request')
    Connection.prototype.request = function (this: Connection, ...args: Parameters<typeof original>) {
      const [api, body] = args
      const send = (): Promise<unknown> => original.apply(this, args)
      if (api.caller === 'client') names.push(api.name)
      return interceptors.get(api.name)?.(send, body as never) ?? send()
    } as typeof original
    onTestFinished(() => {
      Connection.prototype.request = original
    })
  }

  once(name: string, interceptor: Interceptor): void {
    this.interceptors.set(name, (send, body) => {
      this.interceptors.delete(name)
      return interceptor(send, body)
    })
  }
}
