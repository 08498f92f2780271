// Follows a stream as an EventSource does, and checks that each message is the next one. It uses a plain socket, because Node's HTTP
// client would take as much CPU time as the gateway, on the same cores.
import { connect, type Socket } from 'node:net'
import { until } from '../until.js'
import { statusOf } from './connection.js'
import { type Message, READY_WAIT } from './stage.js'

/** The gateway's `retry` field. */
const RETRY_MS = 250

const DATA_EVENT = /^event: data\ndata:(.*)$/m

/** All sockets read into this, and each read is decoded at once. */
const READ_BUFFER = Buffer.allocUnsafe(64 * 1024)

/** Takes a chunked response apart as its bytes arrive. */
class ResponseParser {
  /** 0 until the head is complete. */
  status = 0
  hasEnded = false
  #unparsed = ''
  /** What is left of the current chunk, with the line end after it. */
  #chunkLeftBytes = 0

  /** Returns the new part of the body. */
  push(text: string): string {
    const input = this.#unparsed + text
    let at = 0
    let body = ''
    while (at < input.length && !this.hasEnded) {
      if (this.#chunkLeftBytes > 0) {
        const count = Math.min(this.#chunkLeftBytes, input.length - at)
        body += input.slice(at, at + Math.max(0, Math.min(count, this.#chunkLeftBytes - 2)))
        this.#chunkLeftBytes -= count
        at += count
        continue
      }
      const separator = this.status === 0 ? '\r\n\r\n' : '\r\n'
      const end = input.indexOf(separator, at)
      if (end < 0) break
      if (this.status === 0) this.status = statusOf(input)
      else this.#chunkLeftBytes = Number.parseInt(input.slice(at, end), 16) + 2
      this.hasEnded = this.status !== 200 || this.#chunkLeftBytes === 2
      at = end + separator.length
    }
    this.#unparsed = input.slice(at)
    return body
  }
}

export class EventReader {
  readonly path: string
  received = 0
  /** Whether it has reached the end of the stream since the last reload. */
  isLive = false
  /** The responses that were an error, or had one as an event. */
  refusals = 0
  /** A gap or a repeat. */
  fault: string | null = null
  readonly #port: number
  readonly #onMessage: (message: Message) => void
  #socket: Socket | null = null
  #lastEventId: string | null = null

  constructor(port: number, path: string, onMessage: (message: Message) => void = () => {}) {
    this.path = path
    this.#port = port
    this.#onMessage = onMessage
    this.reload()
  }

  /** Drops the connection, and resumes on a new one. */
  reload(): void {
    this.isLive = false
    this.#connect()
  }

  #connect(): void {
    this.close()
    const response = new ResponseParser()
    let unparsed = ''
    const callback = (size: number): boolean => {
      const events = (unparsed + response.push(READ_BUFFER.toString('latin1', 0, size))).split('\n\n')
      unparsed = events.pop()!
      for (const event of events) this.#dispatch(event)
      if (response.hasEnded) socket.destroy()
      if (response.hasEnded && response.status !== 200) this.refusals++
      return true
    }
    const socket = connect({ host: '127.0.0.1', port: this.#port, onread: { buffer: READ_BUFFER, callback } })
    const lastEventId = this.#lastEventId === null ? '' : `last-event-id: ${this.#lastEventId}\r\n`
    this.#socket = socket
    socket.write(
      `GET ${this.path}?offset=-1&live=sse HTTP/1.1\r\nhost: 127.0.0.1:${this.#port}\r\nconnection: keep-alive\r\n${lastEventId}\r\n`,
    )
    const retry = (): void => {
      if (this.#socket === socket) setTimeout(() => this.#socket === socket && this.#connect(), RETRY_MS)
    }
    socket.on('error', () => {}).on('close', retry)
  }

  /** Stops reading from the socket. */
  stall(): void {
    this.#socket!.pause()
  }

  resume(): void {
    this.#socket!.resume()
  }

  close(): void {
    this.#socket?.destroy()
    this.#socket = null
  }

  #dispatch(event: string): void {
    const idStart = event.lastIndexOf('\nid:')
    if (idStart >= 0) this.#lastEventId = event.slice(idStart + 4)
    const data = DATA_EVENT.exec(event)?.[1]
    if (data === undefined) {
      if (event.includes('"upToDate":true')) this.isLive = true
      else if (event.startsWith('event: error')) this.refusals++
      return
    }
    for (const message of JSON.parse(data) as Message[]) {
      if (message.index !== this.received)
        this.fault ??= `message ${message.index} in place of ${this.received}`
      this.received++
      this.#onMessage(message)
    }
  }
}

export async function whenLive(readers: readonly EventReader[]): Promise<void> {
  await until(
    'the readers to reach the ends of their streams',
    () => readers.every(({ isLive }) => isLive),
    READY_WAIT,
  )
}

/** @throws Error unless every reader gets each acknowledged message of its stream once, and in order */
export async function requireAllDelivered(
  readers: readonly EventReader[],
  counts: ReadonlyMap<string, number>,
): Promise<void> {
  await until(
    'the readers to get all messages',
    () => readers.every(({ path, received, fault }) => fault !== null || received >= counts.get(path)!),
    READY_WAIT,
  )
  for (const { path, received, fault } of readers)
    if (fault !== null || received !== counts.get(path))
      throw new Error(`a reader of ${path} got ${fault ?? `${received} of ${counts.get(path)} messages`}`)
}
