import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { type Deferred, deferred } from '../../src/base/async/promises.ts'
import { decodeResponse, encodeRequest } from '../../src/formats/kafka-wire/codec/frame.ts'
import type { KafkaApi } from '../../src/formats/kafka-wire/codec/schema.ts'
import { FrameSplitter } from '../../src/io/net/node/frame-splitter.ts'
import { parseKafkaAddress } from '../../src/model/broker-addresses.ts'

export type Sent<A extends KafkaApi> = Parameters<typeof encodeRequest<A>>[3]
export type Received<A extends KafkaApi> = ReturnType<typeof decodeResponse<A>>['response']

/** A bare client of the Kafka listener. Like Java's, it takes each answer for that of its oldest request. */
export class KafkaSocket {
  readonly socket: Socket
  readonly closed: Promise<void>
  readonly #awaited: Deferred<Uint8Array>[] = []
  #correlationId = 0

  private constructor(socket: Socket) {
    this.socket = socket
    const cutter = new FrameSplitter(2 ** 30)
    const onFrame = (frame: Uint8Array): void => this.#awaited.shift()!.resolve(frame)
    socket.on('data', (read: Buffer) => cutter.push(read, { onFrame, onBadSize: () => socket.destroy() }))
    socket.on('error', () => {})
    this.closed = new Promise<void>((resolve) => socket.on('close', () => resolve())).then(() => {
      for (const awaited of this.#awaited) awaited.reject(new Error('the connection closed'))
    })
  }

  /** @param address host:port */
  static async open(address: string): Promise<KafkaSocket> {
    const socket = connect({ ...parseKafkaAddress(address), noDelay: true })
    await once(socket, 'connect')
    return new KafkaSocket(socket)
  }

  /** Sends a request without awaiting an answer. @returns its correlation id */
  send<A extends KafkaApi>(api: A, version: number, request: Sent<A>): number {
    this.socket.write(Buffer.concat(encodeRequest(api, version, ++this.#correlationId, request, 'test')))
    return this.#correlationId
  }

  nextFrame(): Promise<Uint8Array> {
    if (this.socket.destroyed) return Promise.reject(new Error('the connection closed'))
    this.#awaited.push(deferred())
    return this.#awaited.at(-1)!.promise
  }

  async call<A extends KafkaApi>(api: A, version: number, request: Sent<A>): Promise<Received<A>> {
    const sent = this.send(api, version, request)
    const { correlationId, response } = decodeResponse(api, version, await this.nextFrame())
    if (correlationId !== sent) throw new Error(`answer ${correlationId} came for request ${sent}`)
    return response
  }

  close(): void {
    this.socket.destroy()
  }
}
