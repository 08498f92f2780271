// A caller of the HTTP gateway, as a program on a host of a test network.
import { expect } from 'vitest'
import { until } from '../../../benchmarks/until.ts'
import type { Host } from './network.ts'
import { PROCESS_WAIT, succeed } from './processes.ts'

const FETCH = `const response = await fetch(...JSON.parse(process.argv[1]))
console.log(JSON.stringify({ status: response.status, body: await response.text() }))`

export interface GatewayAccess {
  readonly url: string
  readonly caFile: string
  /** It may read and write the topic. */
  readonly token: string
  /** A topic of streams. */
  readonly topic: string
}

/** Asserts that the gateway's own login works, that a token writes and reads a stream, and that a caller without one is refused. */
export async function expectSecuredGateway(
  host: Host,
  { url, caFile, token, topic }: GatewayAccess,
): Promise<void> {
  async function request(path: string, init: RequestInit = {}): Promise<{ status: number; body: string }> {
    const command = [process.execPath, '--input-type=module', '-e', FETCH, JSON.stringify([url + path, init])]
    return JSON.parse(await succeed(host.run(command, { env: { NODE_EXTRA_CA_CERTS: caFile } })))
  }
  const stream = `/v1/topics/${topic}/streams/ada`
  const headers = { authorization: `Bearer ${token.trim()}` }
  expect(await request(stream, { method: 'PUT', headers, body: 'hello' })).toMatchObject({ status: 201 })
  expect(await request(stream, { headers })).toEqual({ status: 200, body: 'hello' })
  expect(await request(stream)).toMatchObject({ status: 401 })
  let readiness = ''
  // A warning remains until the workers that erase expired streams run.
  await until(
    () => `a gateway without warnings: ${readiness}`,
    async () => {
      readiness = (await request('/readyz')).body
      return readiness.includes('"warnings":[]')
    },
    PROCESS_WAIT,
  )
}
