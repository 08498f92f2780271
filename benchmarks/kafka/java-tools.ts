import { randomUUID } from 'node:crypto'
import { ClientProcess } from '../peers/client-process.js'
import { clientSource } from '../peers/downloads.js'
import type { Processes } from '../peers/processes.js'
import { javaWithKafka } from '../peers/servers/kafka.js'

/** A cold Kafka on busy cores can take minutes for one run of a tool. */
const REQUEST_MS = 240_000

interface ToolRequest {
  readonly verb:
    | 'ProducerPerformance'
    | 'ConsumerPerformance'
    | 'controller'
    | 'start-probe'
    | 'stop-probe'
    | 'transactions'
  readonly bootstrap: string
  readonly args: readonly string[]
}

export interface Target {
  readonly name: string
  /** host:port of each broker. */
  readonly brokers: readonly string[]
}

/** Resolves to the last line of the output. */
export type JavaTools = (verb: ToolRequest['verb'], target: Target, args?: string) => Promise<string>

/** One JVM serves both systems. */
export async function startJavaTools(processes: Processes, mayDownload = true): Promise<JavaTools> {
  const client = new ClientProcess<ToolRequest, string>(processes, [
    ...(await javaWithKafka(mayDownload)),
    clientSource('kafka-tools.java'),
  ])
  return async (verb, { name, brokers }, args = '') => {
    const output = await client
      .send({ verb, bootstrap: brokers.join(','), args: args.split(' ') }, REQUEST_MS)
      .catch((cause: unknown) => {
        throw new Error(`${verb} failed against ${name}`, { cause })
      })
    return output.trim().split('\n').at(-1)!
  }
}

/** Runs kafka-consumer-perf-test once. @returns records per second, without the time for joining the group. */
export async function consumerPerfTest(
  java: JavaTools,
  target: Target,
  { topic, records }: { readonly topic: string; readonly records: number },
): Promise<number> {
  const args = `--topic ${topic} --num-records ${records} --group ${randomUUID()} --timeout 30000`
  const line = await java('ConsumerPerformance', target, args)
  const columns = line.split(', ')
  if (!(Number(columns[4]) >= records))
    throw new Error(`${target.name} did not serve ${records} records: ${line}`)
  return Number.parseInt(columns.at(-1)!, 10)
}
