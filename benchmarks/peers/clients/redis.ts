import { type Driver, fail, loadPackage, PARTITIONS } from './driver.js'
import { gatheringWriter } from './gathering-writer.js'

type Argument = string | number | Buffer
type Entry = readonly [id: Buffer, fields: readonly [name: Buffer, value: Buffer]]

interface Connection {
  pipeline(commands: readonly (readonly Argument[])[]): {
    exec(): Promise<readonly (readonly [Error | null, unknown])[]>
  }
  del(keys: readonly string[]): Promise<unknown>
  xreadBuffer(
    ...args: readonly Argument[]
  ): Promise<readonly (readonly [key: Buffer, entries: readonly Entry[]])[]>
  disconnect(): void
}

export async function connect(ports: readonly number[]): Promise<Driver> {
  const { Redis } = await loadPackage<{ readonly Redis: new (options: object) => Connection }>('ioredis')
  const open = (): Connection => new Redis({ host: '127.0.0.1', port: ports[0], protocol: 2 })
  const keysOf = (topic: string): readonly string[] => PARTITIONS.map((partition) => `${topic}-${partition}`)
  // The wait for the replicas blocks a connection, so each stream has its own.
  const connections = PARTITIONS.map(open)
  const sender =
    (topic: string, fsync: boolean) =>
    async (partition: number, values: readonly Buffer[]): Promise<void> => {
      const key = `${topic}-${partition}`
      const adds = values.map((value) => ['xadd', key, '*', 'v', value])
      // A replica responds to the first request before its fsync, and then reports only once a second. WAITAOF alone would wait
      // for that; after WAIT it sends a second request.
      const waits = [['wait', 2, 0], ...(fsync ? [['call', 'WAITAOF', 1, 2, 0]] : [])]
      for (const [error] of await connections[partition]!.pipeline([...adds, ...waits]).exec())
        if (error !== null) throw error
    }
  return {
    create: async (topic, fsync) => {
      await Promise.all(PARTITIONS.map((partition) => sender(topic, fsync)(partition, [Buffer.from('.')])))
    },
    remove: async (topic) => {
      await connections[0]!.del(keysOf(topic))
    },
    writer: (topic, fsync) => gatheringWriter({ inFlight: 1, recordsMax: 1_000 }, sender(topic, fsync)),
    read: async (topic, onValue) => {
      const connection = open()
      const positions = new Map<string, Argument>(keysOf(topic).map((key) => [key, 0]))
      let isOpen = true
      const read = async (): Promise<void> => {
        while (isOpen) {
          const streams = ['STREAMS', ...positions.keys(), ...positions.values()]
          for (const [key, entries] of await connection.xreadBuffer('COUNT', 1_000, 'BLOCK', 0, ...streams)) {
            for (const [, [, value]] of entries) onValue(value)
            positions.set(key.toString(), entries.at(-1)![0])
          }
        }
      }
      read().catch((error: unknown) => isOpen && fail(error))
      return async () => {
        isOpen = false
        connection.disconnect()
      }
    },
  }
}
