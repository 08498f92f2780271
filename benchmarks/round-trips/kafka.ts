// Kafka's Java client, called through a pipe, so that all systems share the loads and the clock.
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { addresses } from '../peers/clients/driver.js'
import { clientSource } from '../peers/downloads.js'
import type { Processes } from '../peers/processes.js'
import { javaWithKafka } from '../peers/servers/kafka.js'
import type { Distance, Driver } from './driver.js'

type Configs = Readonly<Record<Distance, object>>

const NO_WAITS = { 'linger.ms': 0, 'retry.backoff.ms': 2 } as const
const TUNED: Configs = {
  // A broker handles one request of a connection at a time, so further ones only queue while it replicates.
  brokers: { ...NO_WAITS, 'max.in.flight.requests.per.connection': 1 },
  clients: NO_WAITS,
}

export async function kafkaDrivers(
  ports: readonly number[],
  processes: Processes,
): Promise<readonly Driver[]> {
  const java = processes.start(
    [...(await javaWithKafka(false)), clientSource('round-trips.java'), addresses(ports)[0]!],
    { pipes: true },
  )
  const ended = once(java, 'close')
  /** By the first word of a line: the number of a call, or the topic of a handled record. */
  const listeners = new Map<string, (id: number) => void>()
  createInterface(java.stdout!).on('line', (line) => {
    const [subject, id] = line.split(' ')
    listeners.get(subject!)?.(Number(id))
  })
  let calls = 0
  const send = async (request: object): Promise<void> => {
    const call = String(calls++)
    java.stdin!.write(`${JSON.stringify({ call, ...request })}\n`)
    await Promise.race([ended, new Promise((resolve) => listeners.set(call, resolve))])
    listeners.delete(call)
    processes.check()
  }
  const driver = (title: string, configs: Configs): Driver => ({
    title,
    lacks: ['append', 'ordered-key'],
    async open({ operation, distance, name: topic, onHandled }) {
      listeners.set(topic, onHandled)
      await send({ verb: 'open', topic, operation, config: configs[distance] })
      return {
        write: (id) => send({ verb: 'write', topic, id }),
        close: () => send({ verb: 'close', topic }),
      }
    },
  })
  return [driver('Kafka, default', { brokers: {}, clients: {} }), driver('Kafka, tuned', TUNED)]
}
