import { once } from 'node:events'
import type { WebSocket } from 'ws'
import { BatchBuilder } from '../../../dist/formats/record/batch-builder.js'
import { createNodeCpu } from '../../../dist/io/platform/node/node-cpu.js'
import { bareSocket } from '../../bare-ws.js'
import { BATCH_BYTES, type Driver, PARTITIONS } from './driver.js'
import { gatheringWriter } from './gathering-writer.js'

/** The pipeline has one topic at a time. Each of its nodes leads two partitions. */
export async function connect(ports: readonly number[]): Promise<Driver> {
  const cpu = createNodeCpu()
  const inFlight = PARTITIONS.map((): (() => void)[] => [])
  let sockets: readonly WebSocket[] = []
  const send = (partition: number, values: readonly Buffer[]): Promise<void> => {
    const expectedBytes = values.length === 1 ? 2 * values[0]!.length + 64 : BATCH_BYTES
    const builder = new BatchBuilder({ cpu, maxBytes: 2 * BATCH_BYTES, expectedBytes })
    const timestampMs = Date.now()
    for (const value of values)
      if (!builder.tryAppend({ key: null, value, timestampMs })) throw new Error('a batch is too large')
    sockets[partition]!.send(builder.build())
    return new Promise((resolve) => inFlight[partition]!.push(resolve))
  }
  return {
    create: async () => {
      sockets = PARTITIONS.map((partition) =>
        bareSocket(`ws://127.0.0.1:${ports[partition % ports.length]}`).on('message', () =>
          inFlight[partition]!.shift()!(),
        ),
      )
      await Promise.all(sockets.map((socket) => once(socket, 'open')))
      await Promise.all(PARTITIONS.map((partition) => send(partition, [Buffer.from('.')])))
    },
    remove: async () => {
      for (const socket of sockets) socket.close()
      await Promise.all(sockets.map((socket) => once(socket, 'close')))
    },
    writer: () => gatheringWriter({ inFlight: 5 }, send),
    producer: () => {
      let sent = 0
      return { send: (value) => send(sent++ % PARTITIONS.length, [value]), close: async () => {} }
    },
  }
}
