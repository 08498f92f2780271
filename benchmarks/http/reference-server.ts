// node reference-server.js <port>: the reference server of Durable Streams, with its files in the current directory.
import { loadPackage } from '../peers/clients/driver.js'

interface ReferencePackage {
  readonly DurableStreamTestServer: new (options: {
    host: string
    port: number
  }) => { store: unknown; start(): Promise<string> }
  readonly FileBackedStreamStore: new (options: { dataDir: string; maxFileHandles: number }) => unknown
}

const { DurableStreamTestServer, FileBackedStreamStore } =
  await loadPackage<ReferencePackage>('@durable-streams/server')
const server = new DurableStreamTestServer({ host: '127.0.0.1', port: Number(process.argv[2]) })
// The server's own option `dataDir` gives a store with 100 open files, which is fewer than the streams.
server.store = new FileBackedStreamStore({ dataDir: process.cwd(), maxFileHandles: 1_000 })
await server.start()
