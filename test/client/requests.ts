// A way to count, delay or lose single requests of all clients.

import { onTestFinished } from 'vitest'
import { VltavaError } from '../../src/index.ts'
import { Connection } from '../../src/io/net/connection.ts'

type Interceptor = (send: () => Promise<unknown>, body: Readonly<Record<string, unknown>>) => Promise<unknown>

export const loseRequest: Interceptor = () => Promise.reject(new VltavaError('CONNECTION_LOST'))
export const loseResponse: Interceptor = (send, body) => send().then(() => loseRequest(send, body))

/** Sees every client request until the test ends. */
export class Requests {
  readonly names: string[] = []
  readonly interceptors = new Map<string, Interceptor>()

  constructor() {
    const { names, interceptors } = this
    const original = Reflect.get(Connection.prototype, 'request')
    Connection.prototype.request = function (this: Connection, ...args: Parameters<typeof original>) {
      const [api, body] = args
      const send = (): Promise<unknown> => original.apply(this, args)
      if (api.caller === 'client') names.push(api.name)
      return interceptors.get(api.name)?.(send, body as never) ?? send()
    } as typeof original
    onTestFinished(() => {
      Connection.prototype.request = original
    })
  }

  once(name: string, interceptor: Interceptor): void {
    this.interceptors.set(name, (send, body) => {
      this.interceptors.delete(name)
      return interceptor(send, body)
    })
  }
}
