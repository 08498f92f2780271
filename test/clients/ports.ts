import { createServer } from 'node:net'

/** Below the ports that the system hands out, so that no socket takes the port of a killed broker. */
let nextPort = 10_000 + (process.pid % 90) * 100

/** Free loopback ports that stay free while their server restarts. */
export async function stablePorts(count: number): Promise<readonly number[]> {
  const ports: number[] = []
  while (ports.length < count) {
    const port = nextPort++
    const isFree = await new Promise<boolean>((resolve) => {
      const server = createServer().once('error', () => resolve(false))
      server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
    })
    if (isFree) ports.push(port)
  }
  return ports
}
