// A keep-alive HTTP/1.1 connection with one request in flight. The load shares the cores with the servers, and `fetch` would cost
// more than they do.
import { connect, type Socket } from 'node:net'

/** A whole response: without a body, with a length, or chunked. */
function isComplete(response: string): boolean {
  const bodyStart = response.indexOf('\r\n\r\n') + 4
  if (bodyStart < 4) return false
  const head = response.slice(0, bodyStart)
  if (/^transfer-encoding: chunked/im.test(head)) return response.endsWith('\r\n0\r\n\r\n')
  return response.length - bodyStart >= Number(/^content-length: (\d+)/im.exec(head)?.[1] ?? 0)
}

/** Below the five seconds after which Node's server closes an idle connection. */
const IDLE_MAX_MS = 3_000

export class Connection {
  readonly #port: number
  #socket: Socket | null = null
  #lastUsedMs = 0
  #response = ''
  #pending: { readonly resolve: (response: string) => void; readonly reject: (error: Error) => void } | null =
    null

  constructor(port: number) {
    this.#port = port
  }

  /**
   * Sends JSON, and resolves to the text of the response.
   * @param headers lines that end with CRLF
   */
  send(method: string, path: string, body = '', headers = ''): Promise<string> {
    if (performance.now() - this.#lastUsedMs > IDLE_MAX_MS) this.close()
    this.#socket ??= this.#connect()
    this.#socket.write(
      `${method} ${path} HTTP/1.1\r\nhost: 127.0.0.1:${this.#port}\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n${headers}\r\n${body}`,
      'latin1',
    )
    return new Promise((resolve, reject) => {
      this.#pending = { resolve, reject }
    })
  }

  close(): void {
    this.#socket?.destroy()
    this.#socket = null
  }

  #connect(): Socket {
    const socket = connect({ host: '127.0.0.1', port: this.#port, noDelay: true }).setEncoding('latin1')
    socket.on('data', (text: string) => {
      this.#response += text
      if (!isComplete(this.#response)) return
      this.#pending!.resolve(this.#response)
      this.#response = ''
      this.#lastUsedMs = performance.now()
    })
    const fail = (cause?: unknown): void => {
      if (this.#socket !== socket) return
      this.close()
      this.#pending?.reject(new Error('the server closed a connection', { cause }))
    }
    return socket.on('error', fail).on('end', fail)
  }
}

export function statusOf(response: string): number {
  return Number(response.slice(9, 12))
}

export function requireSuccess(response: string): void {
  if (statusOf(response) >= 300) throw new Error(`a write failed:\n${response}`)
}
