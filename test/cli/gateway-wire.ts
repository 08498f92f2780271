// A listener in the test's process, and clients that control each byte and each stream.
import { once } from 'node:events'
import * as http2 from 'node:http2'
import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { onTestFinished } from 'vitest'
import type { Clock } from '../../src/base/clock.ts'
import { silentLog } from '../../src/base/log.ts'
import type { Reply } from '../../src/http/common/reply.ts'
import { createNodeClock } from '../../src/io/platform/node/node-clock.ts'
import { HttpListener, type HttpListenerOptions } from '../../src/server/gateway/http-listener.ts'

export const ok = (body: Reply['body'] = 'ok'): Reply => ({ status: 200, headers: {}, body })

export async function startListener(
  options: Partial<HttpListenerOptions>,
): Promise<{ readonly listener: HttpListener; readonly url: string }> {
  const listener = new HttpListener({
    address: { host: '127.0.0.1', port: 0 },
    clock: createNodeClock(),
    log: silentLog,
    connectionsMax: 1_000,
    idleTimeoutMs: 80_000,
    handle: async () => ok(),
    ...options,
  })
  onTestFinished(() => listener.close())
  return { listener, url: await listener.listen() }
}

/** A clock whose timers with these delays fire only when the test says so. */
export function heldClock(
  ...delaysMs: number[]
): Clock & { pending(delayMs: number): number; fire(delayMs: number): void } {
  const clock = createNodeClock()
  const held = new Map(delaysMs.map((delayMs) => [delayMs, new Set<() => void>()]))
  return {
    ...clock,
    setTimer(delayMs, callback) {
      const timers = held.get(delayMs)?.add(callback)
      return timers ? { cancel: () => void timers.delete(callback) } : clock.setTimer(delayMs, callback)
    },
    pending: (delayMs) => held.get(delayMs)!.size,
    fire(delayMs) {
      const timers = held.get(delayMs)!
      for (const callback of [...timers]) if (timers.delete(callback)) callback()
    },
  }
}

export const headOf = (line: string, ...headers: string[]): string =>
  [`${line} HTTP/1.1`, 'host: localhost', ...headers, '\r\n'].join('\r\n')

export interface RawClient {
  readonly socket: Socket
  /** What has arrived so far. */
  text: string
  /** Resolves to the whole text. */
  readonly closed: Promise<string>
}

/** With `ca` it speaks TLS. Only Linux has loopback addresses for `localAddress` besides 127.0.0.1. */
export function sendRaw(
  url: string,
  bytes: string,
  options: { readonly ca?: string; readonly ALPNProtocols?: string[]; readonly localAddress?: string } = {},
): RawClient {
  const target = { host: '127.0.0.1', port: Number(new URL(url).port), ...options }
  const socket: Socket = options.ca === undefined ? connect(target) : connectTls(target)
  const closed = new Promise<string>((resolve) => socket.on('close', () => resolve(client.text)))
  const client: RawClient = { socket, text: '', closed }
  socket.setEncoding('latin1').on('data', (part: string) => {
    client.text += part
  })
  socket.on('error', () => {}).write(bytes, 'latin1')
  onTestFinished(() => void socket.destroy())
  return client
}

export async function openSession(
  url: string,
  options: http2.SecureClientSessionOptions,
): Promise<http2.ClientHttp2Session> {
  const session = http2.connect(url, options).on('error', () => {})
  onTestFinished(() => session.destroy())
  await once(session, 'remoteSettings')
  return session
}

export interface StreamOutcome {
  readonly status: number | undefined
  readonly body: string
  readonly rstCode: number
}

export function outcomeOf(stream: http2.ClientHttp2Stream): Promise<StreamOutcome> {
  let status: number | undefined
  let body = ''
  stream.on('error', () => {}).on('response', (headers) => (status = headers[':status']))
  stream.setEncoding('utf8').on('data', (part: string) => (body += part))
  return new Promise((resolve) =>
    stream.on('close', () => resolve({ status, body, rstCode: stream.rstCode })),
  )
}
