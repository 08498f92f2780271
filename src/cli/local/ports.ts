// The loopback ports of a local cluster. This file finds free ones, and identifies the program that listens on a port, so that a command
// does not mistake another program for the cluster.
import { createSocket } from 'node:dgram'
import { type EventEmitter, once } from 'node:events'
import { connect, createServer } from 'node:net'
import { VltavaError } from '../../model/errors.ts'
import { type ReadyzResponse, requestReadyz } from '../launch/readyz-request.ts'

const HOST = '127.0.0.1'

const RESPONSE_TIMEOUT_MS = 1_000

/** The range of `freePorts` is below the ephemeral ports of Linux, macOS and Windows, which the kernel may give to any socket. */
const FIRST_PORT = 10_100
const PORT_COUNT = 8_900
/** Spreads processes over the range, so that a client of a finished cluster is unlikely to reach a new one. */
const PORTS_PER_PROCESS = 53

/**
 * Returns free loopback ports, for servers that start later, or restart. Until this process exits, no other call gets them, in any process.
 */
export async function freePorts(amount: number): Promise<readonly number[]> {
  const ports: number[] = []
  for (let i = 0; i < PORT_COUNT && ports.length < amount; i++) {
    const port = FIRST_PORT + ((process.pid * PORTS_PER_PROCESS + i) % PORT_COUNT)
    if (await reservePort(port)) ports.push(port)
  }
  if (ports.length === amount) return ports
  throw new VltavaError(
    'CONNECTION_FAILED',
    `Fewer than ${amount} ports from ${FIRST_PORT} to ${FIRST_PORT + PORT_COUNT - 1} are free on 127.0.0.1. Stop some of the programs that listen there.`,
  )
}

/** The UDP port of the same number is the lock: it does not block a TCP server, and the kernel releases it at exit. */
export async function reservePort(port: number): Promise<boolean> {
  const lock = createSocket('udp4').unref()
  const probe = createServer((socket) => socket.destroy())
  const isFree =
    (await hasBound(lock.bind(port, HOST))) &&
    !(await wouldShadowListener(port)) &&
    (await hasBound(probe.listen(port, HOST)))
  await once(isFree ? probe.close() : lock.close(), 'close')
  return isFree
}

async function hasBound(socket: EventEmitter): Promise<boolean> {
  try {
    await once(socket, 'listening')
    return true
  } catch (error) {
    // Windows reports EACCES for its excluded port ranges.
    const { code } = error as NodeJS.ErrnoException
    if (code === 'EADDRINUSE' || code === 'EACCES') return false
    throw error
  }
}

/** Throws if one of the ports is in use. The error says what listens there, and recommends `option` for choosing other ports. */
export async function expectFreePorts(ports: readonly number[], option = '--base-port'): Promise<void> {
  for (const port of ports) {
    if (!(await isInUse(port))) continue
    throw new VltavaError(
      'CONNECTION_FAILED',
      `Port ${port} is in use: ${describeListener(await fetchReadyz(port))} there. Nothing was started. ` +
        `Stop that program, or choose other ports with ${option}.`,
    )
  }
}

export async function isInUse(port: number): Promise<boolean> {
  return (await isBound(port)) || (await wouldShadowListener(port))
}

/** macOS and Windows let a server bind 127.0.0.1 although another one listens on 0.0.0.0, and it would take that one's clients. */
export function wouldShadowListener(
  port: number,
  platform: NodeJS.Platform = process.platform,
): Promise<boolean> {
  if (platform === 'linux') return Promise.resolve(false)
  return new Promise((resolve) => {
    const socket = connect({ host: HOST, port, timeout: RESPONSE_TIMEOUT_MS })
    const finish = (accepts: boolean) => (): void => {
      socket.destroy()
      resolve(accepts)
    }
    socket.on('connect', finish(true)).on('error', finish(false)).on('timeout', finish(false))
  })
}

function isBound(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer()
    // Errors other than EADDRINUSE are left for the node to report at startup.
    server.on('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'EADDRINUSE'))
    server.listen(port, HOST, () => server.close(() => resolve(false)))
  })
}

function describeListener(response: ReadyzResponse | 'http' | 'silence'): string {
  if (response === 'silence') return 'a program that does not speak HTTP listens'
  if (response === 'http') return 'another HTTP server answers'
  const { nodeId, clusterId, isGateway } = response
  if (isGateway) return 'a Vltava gateway that was not started from here answers'
  if (nodeId === undefined) return 'a Vltava node that was not started from here answers'
  const cluster = typeof clusterId === 'string' ? `of cluster ${clusterId}` : 'of a cluster that is starting'
  return `Vltava node ${nodeId} ${cluster}, which was not started from here, answers`
}

/** Requests /readyz on a local port. Resolves to 'http' for another HTTP server, and to 'silence' without an HTTP response. */
export function fetchReadyz(port: number): Promise<ReadyzResponse | 'http' | 'silence'> {
  return requestReadyz({ host: HOST, port, path: '/readyz', timeoutMs: RESPONSE_TIMEOUT_MS })
}
