import { ClientProcess } from '../peers/client-process.js'
import { clientSource } from '../peers/downloads.js'
import type { Processes } from '../peers/processes.js'
import { javaWithKafka } from '../peers/servers/kafka.js'
import type { System } from './systems.js'

/** A cold Kafka on busy cores takes minutes to fill the topic for the consumer. */
const REQUEST_MS = 240_000

interface ToolRequest {
  readonly verb: 'ProducerPerformance' | 'ConsumerPerformance' | 'controller' | 'start-probe' | 'stop-probe'
  readonly bootstrap: string
  readonly args: readonly string[]
}

/** Resolves to the last line of the output. */
export type JavaTools = (verb: ToolRequest['verb'], system: System, args?: string) => Promise<string>

/** One JVM serves both systems. */
export async function startJavaTools(processes: Processes): Promise<JavaTools> {
  const client = new ClientProcess<ToolRequest, string>(processes, [
    ...(await javaWithKafka(true)),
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
