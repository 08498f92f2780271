// A gateway in the test's process, and helpers for its callers.
import { expect } from 'vitest'
import { silentLog } from '../../src/base/log.ts'
import { Gateway, type GatewayOptions } from '../../src/server/gateway/gateway.ts'

/** A deadline against hangs. */
export const PATIENCE = { timeout: 120_000, interval: 50 } as const

export function startGateway(
  options: Partial<GatewayOptions> & Pick<GatewayOptions, 'connection'>,
): Promise<Gateway> {
  const loopback = { host: '127.0.0.1', port: 0 }
  return Gateway.start({
    address: loopback,
    metricsAddress: loopback,
    tls: null,
    topics: 'all',
    streams: [],
    allowedOrigins: [],
    allowedHosts: [],
    longPollMs: 60_000,
    limits: { liveReaders: 100, tokens: 10, connections: 1_000 },
    log: silentLog,
    ...options,
  })
}

/** The value of one series, named with its labels; undefined if it is absent. */
export async function metric({ metricsUrl }: Gateway, series: string): Promise<number | undefined> {
  const lines = (await (await fetch(`${metricsUrl}/metrics`)).text()).split('\n')
  const value = lines.find((line) => line.startsWith(`vltava_gateway_${series} `))?.split(' ')[1]
  return value === undefined ? undefined : Number(value)
}

export async function expectToBecome(read: () => unknown, expected: unknown): Promise<void> {
  await expect.poll(read, PATIENCE).toEqual(expected)
}

export async function statusOf(pending: Promise<Response>): Promise<number> {
  const response = await pending
  await response.arrayBuffer()
  return response.status
}

export const bearer = (token: string): Record<string, string> => ({ authorization: `Bearer ${token}` })
