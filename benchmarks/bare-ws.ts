// The baseline: sends the same bytes one way between two processes over a plain WebSocket, one batch per message.
import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { type RawData, WebSocket, WebSocketServer } from 'ws'

export interface BareTransfer {
  readonly bytes: number
  readonly messageBytes: number
}

/** Transfers the bytes from a child process to this one. Returns the throughput in MB/s (10^6 bytes). */
export function bareTransfer({ bytes, messageBytes }: BareTransfer): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = new WebSocketServer({ host: '127.0.0.1', port: 0, perMessageDeflate: false }, () => {
      const { port } = server.address() as { port: number }
      const child = fork(fileURLToPath(import.meta.url), [
        'send',
        String(port),
        String(bytes),
        String(messageBytes),
      ])
      child.on('error', reject)
    })
    server.on('connection', (socket) => {
      let received = 0
      let startMs = 0
      socket.on('message', (data: RawData) => {
        if (received === 0) startMs = performance.now()
        received += (data as Buffer).length
        if (received < bytes) return
        const seconds = (performance.now() - startMs) / 1_000
        socket.close()
        server.close()
        resolve(bytes / 1e6 / seconds)
      })
    })
  })
}

/** Connects with an all-zero mask, so that `ws` skips masking on both sides. */
export function bareSocket(url: string): WebSocket {
  return new WebSocket(url, { perMessageDeflate: false, generateMask: (mask) => mask.fill(0) })
}

/** Runs in the child process. */
function send(port: number, bytes: number, messageBytes: number): void {
  const socket = bareSocket(`ws://127.0.0.1:${port}`)
  const message = Buffer.alloc(messageBytes, 'x')
  let sent = 0
  const next = (): void => {
    while (sent < bytes && socket.bufferedAmount < 4 * messageBytes) {
      sent += messageBytes
      socket.send(message, next)
    }
  }
  socket.on('open', next)
}

if (process.argv[2] === 'send')
  send(Number(process.argv[3]), Number(process.argv[4]), Number(process.argv[5]))
