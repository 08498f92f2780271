// The indexed topic `t` on virtual time, and a tap on the requests of all clients.

import { onTestFinished, vi } from 'vitest'
import type { AnyApi, RequestOf, ResponseOf } from '../../../src/formats/protocol/api.ts'
import { type Client, json, type Topic, VltavaError } from '../../../src/index.ts'
import { Connection } from '../../../src/io/net/connection.ts'
import { play, type Scene, type SceneOptions } from '../../scenarios/reads/scene.ts'
import { toArray } from '../../support/promises.ts'

export const INDEXED = { 'key.index': 'true' }

export type Numbers = Topic<number | null>

export const numbersOf = (client: Client, name = 't'): Numbers =>
  client.topic(name, { value: json<number>(), tombstones: true })

export const storedValues = async (topic: Numbers) =>
  (await toArray(topic.records({ follow: false }))).map(({ value }) => value)

export const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i)

export const increment = (value: number | null): number => (value ?? 0) + 1

export const connectionLost = (): Promise<never> => Promise.reject(new VltavaError('CONNECTION_LOST'))

export interface KeyScene extends Scene {
  readonly numbers: Numbers
  /** The same topic through a new client. */
  readonly other: () => Numbers
}

export function playKeys(options: SceneOptions, body: (scene: KeyScene) => Promise<void>): Promise<void> {
  return play({ ...options, configs: { ...INDEXED, ...options.configs } }, (scene) =>
    body({
      ...scene,
      numbers: numbersOf(scene.client),
      other: () => numbersOf(scene.stage.newClient()),
    }),
  )
}

type Response<A extends AnyApi> = Promise<{ readonly body: ResponseOf<A> }>
type Interceptor<A extends AnyApi> = (send: () => Response<A>, body: RequestOf<A>) => Response<A>

/** Records the requests of an API. Each function in `next` takes the place of one. */
export function tap<A extends AnyApi>(api: A) {
  const requests: RequestOf<A>[] = []
  const addresses: string[] = []
  const next: Interceptor<A>[] = []
  const original = Reflect.get(Connection.prototype, 'request')
  const spy = vi.spyOn(Connection.prototype, 'request').mockImplementation(function (
    this: Connection,
    ...args
  ) {
    const send = () => original.apply(this, args) as never
    if (args[0] !== api) return send()
    requests.push(args[1])
    addresses.push(this.remoteAddress)
    return (next.shift()?.(send, args[1]) ?? send()) as never
  })
  onTestFinished(() => spy.mockRestore())
  return { requests, addresses, next }
}
