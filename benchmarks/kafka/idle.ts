// The memory that idle connections cost a broker.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { apiVersionsApi } from '../../dist/formats/kafka-wire/apis/metadata.js'
import { encodeRequest } from '../../dist/formats/kafka-wire/codec/frame.js'
import { parseKafkaAddress } from '../../dist/model/broker-addresses.js'
import type { Figures } from './figures.js'
import type { System } from './systems.js'

const ANSWER_MS = 30_000

/** The broker must be new: one that has worked reuses free memory. For the same reason the fixed heap of a JVM tells nothing. */
export async function measureIdle(system: System, connections: number, figures: Figures): Promise<void> {
  const residentKiB = (): number =>
    Number(execFileSync('ps', ['-o', 'rss=', '-p', String(system.pids()[0])], { encoding: 'utf8' }))
  const request = Buffer.concat(encodeRequest(apiVersionsApi, 0, 1, {}))
  const sockets: Socket[] = []
  const beforeKiB = residentKiB()
  try {
    while (sockets.length < connections) {
      const socket = connect(parseKafkaAddress(system.brokers[0]!))
      sockets.push(socket)
      socket.write(request)
      await once(socket, 'data', { signal: AbortSignal.timeout(ANSWER_MS) })
    }
    const title = `resident memory for each of ${connections} idle connections`
    figures.add({ title, unit: ' KiB' }, system, (residentKiB() - beforeKiB) / connections)
  } finally {
    for (const socket of sockets) socket.destroy()
  }
}
