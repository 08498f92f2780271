// A node of the stripped pipeline: the least that a replicated log in Node must do. Each replica checks the checksum of a batch,
// writes it and fsyncs in groups; followers fetch, and the leader acknowledges a batch once all three have it on disk. A connection
// is a partition. There are no headers, offsets, indexes, record checks or failures.
import { randomUUID } from 'node:crypto'
import { closeSync, fdatasync, openSync, unlinkSync, writev } from 'node:fs'
import { promisify } from 'node:util'
import { type WebSocket, WebSocketServer } from 'ws'
import { ATTRIBUTES_POSITION, crcOf } from '../../../dist/formats/record/batch-format.js'
import { createNodeCpu } from '../../../dist/io/platform/node/node-cpu.js'
import { bareSocket } from '../../bare-ws.js'

const [port, ...otherPorts] = process.argv.slice(2).map(Number)
const cpu = createNodeCpu()
/** An acknowledgement, a fetch, or the end of the response to a fetch. */
const SIGNAL = Buffer.alloc(0)

interface Replica {
  /** The batches that it has not been given yet. The producer's five in flight bound them. */
  readonly waiting: Buffer[]
  given: number
  durable: number
  isBusy: boolean
}

/** A file that lives as long as the connection. @returns a function that appends and fsyncs. */
function fileOf(socket: WebSocket): (batches: readonly Buffer[], onDurable: () => void) => void {
  const name = randomUUID()
  const fd = openSync(name, 'a')
  socket.on('close', () => {
    closeSync(fd)
    unlinkSync(name)
  })
  return (batches, onDurable) => {
    promisify(writev)(fd, batches)
      .then(() => promisify(fdatasync)(fd))
      .then(onDurable, (error: unknown) => socket.emit('error', error))
  }
}

function checked(batch: Buffer): Buffer {
  if (cpu.crc32c(batch.subarray(ATTRIBUTES_POSITION)) !== crcOf(batch, 0))
    throw new Error('a batch has a wrong checksum')
  return batch
}

function lead(producer: WebSocket): void {
  const append = fileOf(producer)
  const followers = otherPorts.map((other) => bareSocket(`ws://127.0.0.1:${other}/follow`))
  const replicas = [null, ...followers].map((socket) => {
    const replica: Replica = { waiting: [], given: 0, durable: 0, isBusy: socket !== null }
    return { socket, replica }
  })
  let acknowledged = 0
  const done = (replica: Replica): void => {
    replica.durable = replica.given
    replica.isBusy = false
    advance()
  }
  const advance = (): void => {
    for (; replicas.every(({ replica }) => replica.durable > acknowledged); acknowledged++)
      producer.send(SIGNAL)
    for (const { socket, replica } of replicas) {
      if (replica.isBusy || replica.waiting.length === 0) continue
      const batches = replica.waiting.splice(0)
      replica.given += batches.length
      replica.isBusy = true
      if (socket === null) append(batches, () => done(replica))
      else for (const message of [...batches, SIGNAL]) socket.send(message)
    }
  }
  for (const { socket, replica } of replicas) socket?.on('message', () => done(replica))
  producer.on('message', (message: Buffer) => {
    const batch = checked(message)
    for (const { replica } of replicas) replica.waiting.push(batch)
    advance()
  })
  producer.on('close', () => {
    for (const socket of followers) socket.close()
  })
}

function follow(leader: WebSocket): void {
  const append = fileOf(leader)
  const batches: Buffer[] = []
  const fetchMore = (): void => leader.send(SIGNAL)
  leader.on('message', (message: Buffer) => {
    if (message.length > 0) batches.push(checked(message))
    else append(batches.splice(0), fetchMore)
  })
  fetchMore()
}

const server = new WebSocketServer({ host: '127.0.0.1', port }, () => console.log('ready'))
server.on('connection', (socket, { url }) => (url === '/follow' ? follow(socket) : lead(socket)))
