// Follows a stream as an EventSource does, and checks that each message is the next one.
import { type ClientRequest, get, type IncomingMessage } from 'node:http'
import { type Message, until } from './stage.js'

/** The gateway's `retry` field. */
const RETRY_MS = 250

const DATA_EVENT = /^event: data\ndata:(.*)$/m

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
  #request: ClientRequest | null = null
  #response: IncomingMessage | null = null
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
    const headers = {
      connection: 'keep-alive',
      ...(this.#lastEventId && { 'last-event-id': this.#lastEventId }),
    }
    const path = `${this.path}?offset=-1&live=sse`
    const request = get({ host: '127.0.0.1', port: this.#port, path, headers, agent: false })
    this.#request = request
    const retry = (): void => {
      if (this.#request === request) setTimeout(() => this.#request === request && this.#connect(), RETRY_MS)
    }
    request.on('error', retry).on('response', (response) => {
      this.#response = response
      if (response.statusCode !== 200) this.refusals++
      let unparsed = ''
      response.setEncoding('latin1').on('error', retry).on('close', retry)
      response.on('data', (text: string) => {
        const events = (unparsed + text).split('\n\n')
        unparsed = events.pop()!
        if (this.#request === request) for (const event of events) this.#dispatch(event)
      })
    })
  }

  /** Stops reading from the socket. */
  stall(): void {
    this.#response!.pause()
  }

  resume(): void {
    this.#response!.resume()
  }

  close(): void {
    this.#request?.destroy()
    this.#request = null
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

export function whenLive(readers: readonly EventReader[]): Promise<void> {
  return until('the readers to reach the ends of their streams', () => readers.every(({ isLive }) => isLive))
}

/** @throws Error unless every reader gets each acknowledged message of its stream once, and in order */
export async function requireAllDelivered(
  readers: readonly EventReader[],
  counts: ReadonlyMap<string, number>,
): Promise<void> {
  await until('the readers to get all messages', () =>
    readers.every(({ path, received, fault }) => fault !== null || received >= counts.get(path)!),
  )
  for (const { path, received, fault } of readers)
    if (fault !== null || received !== counts.get(path))
      throw new Error(`a reader of ${path} got ${fault ?? `${received} of ${counts.get(path)} messages`}`)
}
