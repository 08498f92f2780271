// The loads of a small application, each on a new topic with six partitions and three replicas.
import { setTimeout as delay } from 'node:timers/promises'
import type { Client } from '../../dist/client/node.js'

export interface Load {
  /** @returns the number of operations: records, or seconds for an idle load */
  run(durationMs: number): Promise<number>
  close(): Promise<void>
}

export const LOADS = {
  send: { title: 'an awaited send', worker: null, ratePerSecond: null },
  trickle: { title: 'a record that nobody reads, at 100/s', worker: null, ratePerSecond: 100 },
  group: { title: 'a record to a group, at 100/s', worker: 'consume', ratePerSecond: 100 },
  idle: { title: 'an idle second, with a group', worker: 'consume', ratePerSecond: 0 },
  queue: { title: 'a job, at 100/s', worker: 'work', ratePerSecond: 100 },
  'idle-queue': { title: 'an idle second, with a queue', worker: 'work', ratePerSecond: 0 },
} as const

export type LoadName = keyof typeof LOADS

export const VALUE = Buffer.alloc(100, 'v')
const DRAIN_MS = 30_000

export async function openLoad(client: Client, name: LoadName): Promise<Load> {
  const { worker: method } = LOADS[name]
  const identity = (value: Uint8Array): Uint8Array => value
  const topic = client.topic(name, { value: { encode: identity, decode: identity } })
  await topic.create({ partitions: 6 })
  let sent = 0
  let handled = 0
  const send = (): Promise<unknown> => topic.send(VALUE, { key: `k${sent++}` })
  const worker = method && topic[method](name, () => void handled++, { from: 'beginning', concurrency: 10 })
  const drain = async (): Promise<void> => {
    const deadlineMs = performance.now() + DRAIN_MS
    while (worker !== null && handled < sent) {
      if (performance.now() > deadlineMs) throw new Error(`${name}: ${handled} of ${sent} records arrived`)
      await delay(10)
    }
  }
  await send()
  await drain()
  return {
    async run(durationMs) {
      const count = await runLoad(name, send, durationMs)
      await drain()
      return count
    },
    async close() {
      await worker?.close()
      await client.admin.deleteTopic(name)
    },
  }
}

export function runLoad(name: LoadName, send: () => Promise<unknown>, durationMs: number): Promise<number> {
  const { ratePerSecond } = LOADS[name]
  if (ratePerSecond === null) return sendOneAtATime(send, durationMs)
  return ratePerSecond === 0
    ? delay(durationMs, durationMs / 1_000)
    : sendAtRate(send, ratePerSecond, durationMs)
}

async function sendOneAtATime(send: () => Promise<unknown>, durationMs: number): Promise<number> {
  let count = 0
  for (const endMs = performance.now() + durationMs; performance.now() < endMs; count++) await send()
  return count
}

async function sendAtRate(
  send: () => Promise<unknown>,
  perSecond: number,
  durationMs: number,
): Promise<number> {
  const startMs = performance.now()
  const sends: Promise<unknown>[] = []
  for (let dueMs = 0; dueMs < durationMs; dueMs += 1_000 / perSecond) {
    const waitMs = startMs + dueMs - performance.now()
    if (waitMs > 0) await delay(waitMs)
    sends.push(send())
  }
  return (await Promise.all(sends)).length
}
