// Real gateway processes, and a load balancer for them.
import { once } from 'node:events'
import { Agent, createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { pipeline } from 'node:stream'
import { type RunningCommand, startCommand } from './command.ts'

export interface GatewayProcess extends RunningCommand {
  readonly url: string
}

export async function startGatewayProcess(port: number, args: readonly string[]): Promise<GatewayProcess> {
  const command = startCommand(['gateway', '--listen', `127.0.0.1:${port}`, ...args])
  await command.whenSaid('cluster-reached')
  return { ...command, url: `http://127.0.0.1:${port}` }
}

export interface RoundRobin {
  readonly url: string
  /** The requests that each target has got. */
  readonly counts: readonly number[]
  close(): void
}

/** Sends each request to the next target. If that fails, it cuts the caller's connection, and does not retry. */
export async function startRoundRobin(targets: readonly string[]): Promise<RoundRobin> {
  const agent = new Agent({ keepAlive: true, timeout: 30_000 })
  const counts = targets.map(() => 0)
  let turn = 0
  const server = createServer({ keepAliveTimeout: 65_000 }, (req, res) => {
    const index = turn++ % targets.length
    counts[index]!++
    const options = { agent, path: req.url, method: req.method, headers: req.headers }
    const upstream = request(targets[index]!, options, (response) => {
      res.writeHead(response.statusCode!, response.headers)
      pipeline(response, res, () => {
        if (upstream.writableEnded) return
        // After an early response, Node no longer signals that `upstream` has room. The rest of the body would block the next request.
        req.unpipe(upstream).resume()
        upstream.destroy()
      })
    })
    upstream.on('error', () => res.destroy())
    res.on('close', () => res.writableFinished || upstream.destroy())
    req.pipe(upstream)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    counts,
    close() {
      server.close().closeAllConnections()
      agent.destroy()
    },
  }
}
