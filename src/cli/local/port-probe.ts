// Identifies the program that listens on a local port, so that a command does not mistake another program for the cluster.
import { connect, createServer } from 'node:net'
import { VltavaError } from '../../model/errors.ts'
import { type ReadyzResponse, requestReadyz } from '../launch/readyz-request.ts'

const HOST = '127.0.0.1'
const RESPONSE_TIMEOUT_MS = 1_000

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
