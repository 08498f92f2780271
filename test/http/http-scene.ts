// Handlers on virtual time. The indexed topic `t` holds streams, unless a test serves it as records.
import { createHandler, type Handler, type HandlerOptions } from '../../src/http/index.ts'
import type { Client } from '../../src/index.ts'
import type {
  SimulatedClient,
  SimulatedClientOptions,
} from '../../src/testing/simulation/simulated-cluster.ts'
import { play, type Scene, type SceneOptions } from '../scenarios/reads/scene.ts'

export const ORIGIN = 'https://app.example.com'
export const TEXT = { 'content-type': 'text/plain' }
export const JSON_BODY = { 'content-type': 'application/json' }
export const CLOSE = { 'stream-closed': 'true' }

export const producer = (id: string, epoch: number, seq: number) => ({
  'producer-id': id,
  'producer-epoch': String(epoch),
  'producer-seq': String(seq),
})

export type Body = string | Uint8Array | ReadableStream<Uint8Array>

export interface Result {
  readonly status: number
  readonly headers: Record<string, string>
  readonly text: string
  /** Of an error. */
  readonly code: string | undefined
  readonly offset: string
  readonly json: ReturnType<typeof JSON.parse>
}

export interface Event {
  readonly event: string
  readonly data: string
  readonly id: string | undefined
}

/** Parses as an EventSource does: an event counts only once its empty line has arrived. */
export function parseEvents(text: string): Event[] {
  return text
    .split('\n\n')
    .slice(0, -1)
    .flatMap((block) => {
      const lines = block.split(/\r\n?|\n/)
      const values = (name: string) =>
        lines
          .filter((line) => line.startsWith(`${name}:`))
          .map((line) => line.slice(name.length + 1).replace(/^ /, ''))
      const [event] = values('event')
      return event === undefined ? [] : [{ event, data: values('data').join('\n'), id: values('id')[0] }]
    })
}

export class EventReader {
  text = ''
  hasEnded = false
  /** Resolves with the error if the body fails. */
  readonly ended: Promise<unknown>
  readonly #reader: ReadableStreamDefaultReader<Uint8Array>

  constructor(response: Response) {
    if (response.status !== 200) throw new Error(`status ${response.status}`)
    this.#reader = response.body!.getReader()
    this.ended = this.#read().then(
      () => null,
      (error: unknown) => error,
    )
  }

  get events(): Event[] {
    return parseEvents(this.text)
  }

  get data(): string[] {
    return this.events.filter(({ event }) => event === 'data').map(({ data }) => data)
  }

  get lastId(): string {
    return this.events.findLast(({ id }) => id !== undefined)!.id!
  }

  cancel(): Promise<void> {
    return this.#reader.cancel()
  }

  async #read(): Promise<void> {
    const decoder = new TextDecoder('utf-8', { fatal: true })
    for (let next = await this.#reader.read(); !next.done; next = await this.#reader.read())
      this.text += decoder.decode(next.value, { stream: true })
    this.hasEnded = true
  }
}

/** Paths are relative to `/v1/topics/`. */
export class Caller {
  readonly handler: Handler

  constructor(handler: Handler) {
    this.handler = handler
  }

  open(method: string, path: string, body?: Body, headers: Record<string, string> = {}): Promise<Response> {
    const url = `${ORIGIN}${path.startsWith('/') ? '' : '/v1/topics/'}${path}`
    return this.handler(
      new Request(url, { method, headers, duplex: 'half', ...(body !== undefined && { body }) }),
    )
  }

  async call(method: string, path: string, body?: Body, headers?: Record<string, string>): Promise<Result> {
    const response = await this.open(method, path, body, headers)
    const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(await response.arrayBuffer())
    const { status } = response
    return {
      status,
      text,
      headers: Object.fromEntries(response.headers),
      code: status >= 400 && text !== '' ? JSON.parse(text).code : undefined,
      offset: response.headers.get('stream-next-offset')!,
      get json() {
        return JSON.parse(text)
      },
    }
  }

  get(path: string, headers?: Record<string, string>): Promise<Result> {
    return this.call('GET', path, undefined, headers)
  }

  put(path: string, body?: Body, headers?: Record<string, string>): Promise<Result> {
    return this.call('PUT', path, body, { ...TEXT, ...headers })
  }

  post(path: string, body?: Body, headers?: Record<string, string>): Promise<Result> {
    return this.call('POST', path, body, { ...TEXT, ...headers })
  }

  async listen(path: string, offset = '-1', headers?: Record<string, string>): Promise<EventReader> {
    const url = `${path}${path.includes('?') ? '&' : '?'}offset=${offset}&live=sse`
    return new EventReader(await this.open('GET', url, undefined, headers))
  }
}

export type Gateway = Caller & SimulatedClient

type GatewayOptions = Partial<HandlerOptions> | ((client: Client) => Partial<HandlerOptions>)

export interface HttpScene extends Scene {
  /** A new handler with a client of its own. */
  readonly gateway: (options?: GatewayOptions, client?: SimulatedClientOptions) => Gateway
  /** Lets a follower lead, while the old leader and its clients learn nothing of it. */
  readonly deposeLeader: () => Promise<void>
}

export const RECORDS = { topics: ['t'], streams: [] }

export const UNCLEAN: SceneOptions = {
  configs: { 'min.insync.replicas': '1', 'unclean.leader.election.enable': 'true' },
  settings: { 'replica.lag.time.max.ms': 2_000 },
}

/** At its end, `play` checks that no client has a timer left, and the handlers use their clients' clocks. */
export function playHttp(options: SceneOptions, body: (scene: HttpScene) => Promise<void>): Promise<void> {
  return play({ ...options, configs: { 'key.index': 'true', ...options.configs } }, async (scene) => {
    const { cluster, network } = scene.stage
    const handlers: Handler[] = []
    const gateway: HttpScene['gateway'] = (given = {}, clientOptions = {}) => {
      const made = cluster.client(clientOptions)
      const own = typeof given === 'function' ? given(made.client) : given
      const defaults = { client: made.client, streams: ['t'], authorize: () => true, eraseExpired: false }
      handlers.push(createHandler({ ...defaults, ...own }))
      return Object.assign(new Caller(handlers.at(-1)!), made)
    }
    const deposeLeader = async (): Promise<void> => {
      const old = `node-${scene.leader}`
      const rest = cluster.nodes.map(({ name }) => name).filter((name) => name !== old)
      network.partition([[old], rest])
      for (const other of rest) network.breakChannels(old, other)
      const { admin } = cluster.client({ bootstrapNodes: [1] }).client
      await admin.electLeaders({ topic: 't', election: { kind: 'replica', replica: scene.followers[0] } })
      await scene.sleep(10)
    }
    await body({ ...scene, gateway, deposeLeader })
    await Promise.all(handlers.map((handler) => handler.close()))
    await scene.sleep(100)
  })
}
