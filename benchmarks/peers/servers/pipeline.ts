import { fileURLToPath } from 'node:url'
import { freePorts } from '../../../dist/cli/local/ports.js'
import type { ServerOptions, Servers } from './servers.js'

export async function startPipeline(
  { processes }: ServerOptions,
  nodeFlags: readonly string[] = [],
): Promise<Servers> {
  const ports = await freePorts(3)
  const node = fileURLToPath(new URL('pipeline-node.js', import.meta.url))
  for (const port of ports) {
    const ownFirst = [port, ...ports.filter((other) => other !== port)].map(String)
    // Without the flag, buffers beside a small heap cause a full collection every few megabytes, and lower the yardstick.
    processes.start([process.execPath, '--heap-growing-percent=1000', ...nodeFlags, node, ...ownFirst])
  }
  await processes.whenLogged(/^ready$/)
  return { ports, pids: processes.pids }
}
