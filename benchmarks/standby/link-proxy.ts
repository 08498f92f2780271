// A process that stands for the link between two regions. It forwards TCP connections on loopback, and delays both directions.
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

/** `stalled`: connections stay open, and nothing arrives. `cut`: connections are reset, also new ones. */
export type LinkState = 'up' | 'stalled' | 'cut'

/** For each direction of a connection. Beyond it the sender gets backpressure, as from a full TCP window. */
const IN_FLIGHT_MAX_BYTES = 8 * 2 ** 20

const [roundTripMs, ...targetPorts] = process.argv.slice(2).map(Number) as [number, ...number[]]
let state: LinkState = 'up'
const deliveries = new Map<Socket, () => void>()

function relay(from: Socket, to: Socket): void {
  /** null is the end of the stream. */
  const queue: { readonly dueMs: number; readonly bytes: Buffer | null }[] = []
  let queuedBytes = 0
  let timer: NodeJS.Timeout | undefined
  const deliver = (): void => {
    clearTimeout(timer)
    if (state === 'stalled') return
    while (queue.length > 0 && queue[0]!.dueMs <= performance.now() && !to.writableNeedDrain) {
      const { bytes } = queue.shift()!
      queuedBytes -= bytes?.length ?? 0
      if (bytes === null) to.end()
      else to.write(bytes)
    }
    if (queuedBytes < IN_FLIGHT_MAX_BYTES) from.resume()
    if (queue.length > 0 && !to.writableNeedDrain)
      timer = setTimeout(deliver, Math.max(1, queue[0]!.dueMs - performance.now()))
  }
  const enqueue = (bytes: Buffer | null): void => {
    queue.push({ dueMs: performance.now() + roundTripMs / 2, bytes })
    queuedBytes += bytes?.length ?? 0
    if (queuedBytes >= IN_FLIGHT_MAX_BYTES) from.pause()
    if (queue.length === 1) deliver()
  }
  from.on('data', enqueue).on('close', () => enqueue(null))
  deliveries.set(to, deliver)
  to.on('drain', deliver)
    .on('error', () => {})
    .on('close', () => deliveries.delete(to))
}

function forward(port: number): Promise<number> {
  const server = createServer({ noDelay: true }, (near) => {
    if (state === 'cut') return void near.resetAndDestroy()
    const far = connect({ host: '127.0.0.1', port, noDelay: true })
    relay(near, far)
    relay(far, near)
  })
  return new Promise((resolve) =>
    server.listen(0, '127.0.0.1', () => resolve((server.address() as AddressInfo).port)),
  )
}

process.on('message', (next: LinkState) => {
  state = next
  for (const [socket, deliver] of deliveries) {
    if (state === 'cut') socket.destroy()
    else deliver()
  }
  process.send!(state)
})
process.on('disconnect', () => process.exit())
process.send!(await Promise.all(targetPorts.map(forward)))
