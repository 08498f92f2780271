// NATS KV through the requests that its libraries send, without their work on top.
import { setTimeout as delay } from 'node:timers/promises'
import { addresses, loadPackage } from '../peers/clients/driver.js'
import { retrying } from '../peers/clients/nats.js'
import { inLoops, keyAt, type Store, VALUE } from './stage.js'

const TIMEOUT_MS = 30_000
const LOAD_IN_FLIGHT = 2_000
const CATCH_UP_POLLS_MAX = 600

interface Message {
  readonly data: Uint8Array
  json<T>(): T & { readonly error?: { readonly description: string } }
}

interface Transport {
  headers(): { set(name: string, value: string): void }
  connect(options: object): Promise<{
    request(subject: string, data: Uint8Array | string, options: object): Promise<Message>
    close(): Promise<void>
  }>
}

interface StreamInfo {
  readonly cluster: { readonly replicas: readonly { readonly current: boolean; readonly lag?: number }[] }
}

export async function natsStore(
  ports: readonly number[],
  title: string,
  bucketsCount: number,
): Promise<Store & { close(): Promise<void> }> {
  const transport = await loadPackage<Transport>('@nats-io/transport-node')
  const connection = await transport.connect({ servers: addresses(ports), noAsyncTraces: true })
  const request = async <T>(subject: string, data: Uint8Array | string, options: object = {}): Promise<T> => {
    const response = (await connection.request(subject, data, { timeout: TIMEOUT_MS, ...options })).json<T>()
    if (response.error !== undefined) throw new Error(`NATS: ${subject}: ${response.error.description}`)
    return response
  }
  const buckets = Array.from({ length: bucketsCount }, (_, i) => `b${i}of${bucketsCount}`)
  const subjectOf = (index: number): string => `$KV.${buckets[index % bucketsCount]}.${keyAt(index)}`
  for (const bucket of buckets) {
    await retrying(() =>
      request(`$JS.API.STREAM.CREATE.KV_${bucket}`, streamConfig(bucket), { timeout: 2_000 }),
    )
    await retrying(() => request(`$KV.${bucket}.ready`, VALUE, { timeout: 2_000 }))
  }
  const isReplicated = async (bucket: string): Promise<boolean> =>
    (await request<StreamInfo>(`$JS.API.STREAM.INFO.KV_${bucket}`, '')).cluster.replicas.every(
      ({ current, lag = 0 }) => current && lag === 0,
    )
  return {
    title,
    async load(count) {
      await inLoops(LOAD_IN_FLIGHT, async (loop) => {
        for (let index = loop; index < count; index += LOAD_IN_FLIGHT) await request(subjectOf(index), VALUE)
      })
      // Any replica serves a direct get, even one that lags.
      for (let polls = 0; polls < CATCH_UP_POLLS_MAX; polls++) {
        const states = await Promise.all(buckets.map(isReplicated))
        await delay(500)
        if (states.every(Boolean)) return
      }
      throw new Error('the replicas of NATS do not catch up')
    },
    async put(index, ifVersion) {
      const headers = transport.headers()
      headers.set('Nats-Expected-Last-Subject-Sequence', ifVersion ?? '0')
      return String((await request<{ seq: number }>(subjectOf(index), VALUE, { headers })).seq)
    },
    async get(index) {
      const subject = `$JS.API.DIRECT.GET.KV_${buckets[index % bucketsCount]}.${subjectOf(index)}`
      const { data } = await connection.request(subject, '', { timeout: TIMEOUT_MS })
      if (data.length !== VALUE.length) throw new Error(`NATS lacks ${keyAt(index)}`)
    },
    close: () => connection.close(),
  }
}

/** A bucket with the default history of one value. */
function streamConfig(bucket: string): string {
  return JSON.stringify({
    name: `KV_${bucket}`,
    subjects: [`$KV.${bucket}.>`],
    storage: 'file',
    num_replicas: 3,
    max_msgs_per_subject: 1,
    discard: 'new',
    allow_direct: true,
    allow_rollup_hdrs: true,
    deny_delete: true,
  })
}
